//! Which concurrent calls for different locks share a script call, and how its answer is divided. The express lane and this backend's own
//! connections (`sharing.rs`) both gather their calls here.
//!
//! A shared call does only the simplest case: it takes a free lock, or releases a held one, that nobody waits for.
//! The server refuses the call as a whole if it refuses one key. Then each member is sent again in a call of its own.

use ipc_mutex_backend::LockRequest;
use redis::Value;

/// The most locks, and the most bytes of their ids and labels, in one call. The server does nothing else meanwhile.
const LARGEST: (usize, usize) = (64, 8192);

/// What a call does. Releases go first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Step {
    Release,
    Acquire,
}

/// The members of one script call.
pub(super) struct Group<T> {
    pub step: Step,
    slot: Option<usize>,
    bytes: usize,
    /// Never empty.
    pub members: Vec<T>,
}

/// The groups that have not been sent yet, oldest first.
pub(super) struct Groups<T>(pub Vec<Group<T>>);

impl<T> Groups<T> {
    /// Adds `member`, which stands for `ask`, to the newest group of the same step and hash slot if that has room, and else to a new group.
    /// Gives how many members are in the groups after that one.
    pub fn add(&mut self, step: Step, slot: Option<usize>, ask: &LockRequest, member: T) -> usize {
        let bytes = ask.id.len() + ask.label.as_deref().map_or(0, str::len);
        let mut behind = 0;
        for group in self.0.iter_mut().rev() {
            if (group.step, group.slot) != (step, slot) {
                behind += group.members.len();
            } else if group.members.len() < LARGEST.0 && group.bytes + bytes <= LARGEST.1 {
                group.bytes += bytes;
                group.members.push(member);
                return behind;
            } else {
                break;
            }
        }
        self.0.push(Group {
            step,
            slot,
            bytes,
            members: vec![member],
        });
        0
    }

    pub fn members(&self) -> usize {
        self.0.iter().map(|group| group.members.len()).sum()
    }
}

/// Splits the answer of a shared call among its `count` members, which are more than one.
/// Each member gets a copy of a server's error, and `Nil` if the answer is anything else but a list of `count` values.
pub(super) fn divide(value: Value, count: usize) -> Vec<Value> {
    match value {
        Value::Array(answers) if answers.len() == count => answers,
        Value::ServerError(_) => vec![value; count],
        _ => vec![Value::Nil; count],
    }
}
