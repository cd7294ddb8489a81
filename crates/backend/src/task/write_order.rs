//! Lets one write of a key be under way at a time.
//!
//! A batch goes on when its caller gives up. If batches use several connections, the caller's retry could overtake the abandoned write, which could then
//! arrive after the caller's next write. So each write first takes a [`WriteTurn`], and its item in the batch keeps that turn until the batch has ended.

use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;
use tokio::sync::watch;

/// For each key with a write under way, a channel that closes at the end of that write.
#[derive(Clone, Default)]
pub struct WriteOrder(Rc<RefCell<HashMap<Arc<str>, watch::Sender<()>>>>);

/// The right to write one key. It ends when this is dropped.
pub struct WriteTurn {
    order: WriteOrder,
    key: Arc<str>,
}

impl WriteOrder {
    /// Resolves when no other write of `key` is under way.
    pub async fn turn(&self, key: Arc<str>) -> WriteTurn {
        let earlier = || self.0.borrow().get(&key).map(watch::Sender::subscribe);
        while let Some(mut write) = earlier() {
            let _ = write.changed().await;
        }
        self.0.borrow_mut().insert(key.clone(), watch::Sender::new(()));
        let order = self.clone();
        WriteTurn { order, key }
    }
}

impl Drop for WriteTurn {
    fn drop(&mut self) {
        self.order.0.borrow_mut().remove(&self.key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;
    use std::pin::pin;

    #[test]
    fn a_write_waits_only_for_the_earlier_write_of_its_own_key() {
        let order = WriteOrder::default();
        let first = order.turn("a".into()).now_or_never().unwrap();
        let mut second = pin!(order.turn("a".into()));
        assert!(second.as_mut().now_or_never().is_none());
        assert!(order.turn("b".into()).now_or_never().is_some());
        drop(first);
        assert!(second.now_or_never().is_some());
        assert!(order.0.borrow().is_empty());
    }
}
