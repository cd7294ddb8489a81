//! Two processes and a server in memory: every order in which their requests can arrive, see [`crate::backend::interleavings`]. Changes of the leader
//! and 1.1.2 do not take part.

mod messages;
mod server;
mod txn;
mod wire;

use server::Memory;
use std::cell::Cell;

pub type Wire = tower::util::BoxCloneSyncService<
    tonic::codegen::http::Request<tonic::body::Body>,
    tonic::codegen::http::Response<tonic::body::Body>,
    tonic::codegen::StdError,
>;

thread_local! {
    static LEASES: Cell<Option<i64>> = const { Cell::new(None) };
}

/// An even number for a lease, the same in every run; `None` in other tests.
pub fn next_number() -> Option<i64> {
    let last = LEASES.get()?;
    LEASES.set(Some(last + 2));
    Some(last + 2)
}

crate::backend::interleavings::in_every_order!(Memory);

#[test]
fn a_release_that_comes_late_takes_nothing_from_the_next_ask() {
    explore::<Memory>(&[(&[READ, READ], 10), (&[TRY], 10)], Faults { losses: 1, ..NONE });
}
