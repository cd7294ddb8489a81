//! Wakes the tries that wait inside this process, one lock at a time.
//!
//! During an outage they may be thousands. Woken by whatever moves at the server, they would leave
//! the runtime no time to finish what they wait for.

use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;
use tokio::sync::Notify;

#[derive(Default)]
pub struct Turns {
    /// Only the locks for which somebody listens.
    by_lock: RefCell<HashMap<Arc<str>, Rc<Notify>>>,
}

struct Listener<'a> {
    turns: &'a Turns,
    id: &'a str,
    notify: Rc<Notify>,
}

impl Turns {
    /// Resolves with the next [`Turns::tell`] of this lock.
    pub async fn next(&self, id: &Arc<str>) {
        let notify = self.by_lock.borrow_mut().entry(id.clone()).or_default().clone();
        let listener = Listener {
            turns: self,
            id,
            notify,
        };
        listener.notify.notified().await;
    }

    /// Wakes all who listen for this lock now.
    pub fn tell(&self, id: &str) {
        if let Some(notify) = self.by_lock.borrow().get(id) {
            notify.notify_waiters();
        }
    }
}

impl Drop for Listener<'_> {
    fn drop(&mut self) {
        // This one and the map's.
        if Rc::strong_count(&self.notify) == 2 {
            self.turns.by_lock.borrow_mut().remove(self.id);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;

    #[test]
    fn only_the_listeners_of_a_lock_wake_and_the_last_one_leaves_nothing() {
        let (turns, id) = (Turns::default(), Arc::from("foo"));
        let (mut stays, mut leaves) = (Box::pin(turns.next(&id)), Box::pin(turns.next(&id)));
        assert!((&mut stays).now_or_never().is_none() && (&mut leaves).now_or_never().is_none());
        drop(leaves);
        turns.tell("bar");
        assert!((&mut stays).now_or_never().is_none());
        turns.tell("foo");
        assert!(stays.now_or_never().is_some());
        assert!(turns.by_lock.borrow().is_empty());
    }
}
