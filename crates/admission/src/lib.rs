//! Semaphores on a key-value store: one task takes all requests of a process for one semaphore to the server, together and in order.
//!
//! A request enters (becomes a holder) in one of two ways ([`plan`]):
//!
//! * **Directly,** if nobody waits and no token has to be drawn. The transaction fails if anybody has entered since the holders were counted.
//! * **From its place in the queue,** once the weights of the holders, all earlier waiters and the request fit the limit. Each later request counts
//!   that place's weight, so its permits stay reserved, and several processes can enter at once. A try whose direct entries keep failing queues too.
//!
//! A fencing token is a revision of the store. A transaction has one revision, but each hold needs a token of its own.
//! So a batch first draws a revision, by a separate write, for each token but the last ([`driver`]).
//!
//! Each batch reads all holders and waiters, so the size of its reply grows with them, but the number of round trips does not.

mod driver;
mod line;
mod plan;
pub mod slots;

pub use driver::{Store, acquire, in_slot_order, with_tokens};
pub use line::{Lines, Member};
pub use plan::{Census, Obstacle, Waiter, Write};
