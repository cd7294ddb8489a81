//! What the trait `Backend` promises, on every store in the registry of `__test__/support/servers.mjs`.
//!
//! A test asserts nothing that the trait leaves open: a store may poll, and may notice a loss only when it renews.

mod cancel;
mod client;
mod leases;
mod marks;
mod outages;
mod permits;
mod queries;
mod queue;
mod registry;
mod store;
