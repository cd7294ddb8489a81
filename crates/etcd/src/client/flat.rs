//! Several calls in one flat transaction, which is one without nested transactions.

use super::fault::Fault;
use ipc_mutex_backend::{Exchange, Part};
use ipc_mutex_core::error::Result;

/// Repeats `attempt` until all `parts` have an answer or an error. `attempt` removes the calls that it answers from its argument.
pub async fn until_answered<T, E: Exchange<Answer = Result<T>>>(
    parts: Vec<Part<E>>,
    attempt: impl AsyncFn(&mut Vec<Part<E>>) -> Result<(), Fault>,
) {
    let mut batches = vec![parts];
    while let Some(mut parts) = batches.pop() {
        match attempt(&mut parts).await {
            Ok(()) if parts.is_empty() => {}
            Ok(()) => batches.push(parts),
            // Retry in halves: a smaller transaction may fit, and a user who may not touch one key may still have rights to the others.
            Err(Fault::Forbidden(_) | Fault::TooMuch(_)) if parts.len() > 1 => {
                batches.extend([parts.split_off(parts.len() / 2), parts]);
            }
            Err(fault) => parts
                .into_iter()
                .for_each(|part| part.answer(Err(fault.clone().into()))),
        }
    }
}
