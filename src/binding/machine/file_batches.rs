//! Reads and writes the files of marks and reservations outside JavaScript's thread. `lib/models/machine/file-queue.js` sends one batch at a time.

use super::find_session;
use crate::binding::environment::find;
use crate::binding::event::Event;
use crate::binding::record_json;
use ipc_mutex_core::error::{Error, Kind, Result};
use ipc_mutex_core::reservation::Space;
use ipc_mutex_local::shared_table::{MarkChange, Member, change_marks, list_marks, perform_on_reservations};
use serde_json::Value;
use std::sync::Arc;
use std::thread;

/// Does the work of a batch, and gives an event for each call.
type Work = fn(&Member, &[Value]) -> Vec<Event>;

/// Starts a batch. The environment's inbox gets an answer for each call, unless this fails.
///
/// # Errors
/// `LockLost` if the table was deleted.
pub fn start(session: u32, calls: &str, work: Work) -> Result<()> {
    let joined = find_session(session)?;
    let (member, environment) = (Arc::clone(&joined.session.member), joined.environment);
    if member.is_lost() {
        return Err(Error::new(Kind::LockLost, "the lock table was deleted"));
    }
    let calls: Value =
        serde_json::from_str(calls).map_err(|error| Error::new(Kind::Server, "invalid batch").because(error))?;
    let calls = Arc::new(calls);
    let work = move || {
        let events = work(&member, calls.as_array().map_or(&[], Vec::as_slice));
        if let Some(environment) = find(environment) {
            events.into_iter().for_each(|event| environment.inbox.push(event));
        }
    };
    let builder = thread::Builder::new().name("ipc-mutex files".into());
    // If no thread can be started, JavaScript's thread does the work. It then blocks for the disk, but no job is lost.
    if builder.spawn(work.clone()).is_err() {
        work();
    }
    Ok(())
}

pub fn marks(member: &Member, calls: &[Value]) -> Vec<Event> {
    let changes = calls.iter().map(|call| {
        let change = call["period"].as_u64().map_or(MarkChange::Clear, MarkChange::Raise);
        (call["id"].as_str().unwrap_or_default(), change)
    });
    events(calls, change_marks(member, changes), Event::Mark)
}

pub fn mark_listings(member: &Member, calls: &[Value]) -> Vec<Event> {
    events(calls, vec![list_marks(member); calls.len()], Event::Marks)
}

pub fn reservations(member: &Member, calls: &[Value]) -> Vec<Event> {
    records(member, Space::Reservation, calls)
}

pub fn runs(member: &Member, calls: &[Value]) -> Vec<Event> {
    records(member, Space::Run, calls)
}

fn records(member: &Member, space: Space, calls: &[Value]) -> Vec<Event> {
    let answers = perform_on_reservations(member, space, calls.iter().map(record_json::operation).collect());
    events(calls, answers, |number, answer| {
        Event::Reservations(number, Box::new(answer))
    })
}

fn events<T>(calls: &[Value], results: Vec<Result<T>>, answered: fn(u32, T) -> Event) -> Vec<Event> {
    let event = |(call, result): (&Value, Result<T>)| {
        let number = record_json::number_of(call);
        result.map_or_else(|error| Event::Failed(number, error), |answer| answered(number, answer))
    };
    calls.iter().zip(results).map(event).collect()
}
