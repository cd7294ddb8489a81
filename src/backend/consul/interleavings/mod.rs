//! Two processes and a server in memory: every order in which their requests can arrive, see [`crate::backend::interleavings`]. The lock delay, pings
//! ([`super::session::suspects`]) and 1.1.2 do not take part.

mod server;

crate::backend::interleavings::in_every_order!(server::Memory);
