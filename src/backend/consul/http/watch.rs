//! Blocking queries of those who wait.
//!
//! Consul goes on with a query whose client has left, and counts its connection until the query ends. So a query is never dropped: it
//! runs to its end in a task of its own, whoever waits for it, and the next who wants to know the same waits for the same query.
//! The first look of a waiter is short, because most waits are.

use super::Link;
use super::fault::Fault;
use super::txn::Pair;
use crate::clock;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::watch;

/// When more than half of the connections for this are in use, waiters take turns with short looks instead of long ones.
const SHORT: Duration = Duration::from_millis(500);
/// How long the first look takes at most; each further one twice as long.
const FIRST: Duration = Duration::from_secs(2);
/// Pause of a waiter whose knowledge is older than a query that is under way.
const BEHIND: Duration = Duration::from_millis(20);

type Answer = Result<(Rc<Vec<Pair>>, u64), Fault>;

pub struct Query {
    index: u64,
    answer: watch::Sender<Option<Answer>>,
}

impl Link {
    /// Returns what is at the path when it was written after `index`, or after a while. `looks` is how often this waiter has looked before. `None` if
    /// there is nothing to be said but that it should be read again.
    pub async fn change(self: &Rc<Self>, path: &str, index: u64, looks: u32) -> Result<Option<Rc<Vec<Pair>>>, Fault> {
        let running = self.queries.borrow().get(path).cloned();
        let query = running.unwrap_or_else(|| self.start(path.to_owned(), index, looks));
        if query.index > index {
            clock::sleep(BEHIND).await;
            return Ok(None);
        }
        let mut answer = query.answer.subscribe();
        let answer = answer
            .wait_for(Option::is_some)
            .await
            .ok()
            .and_then(|answer| answer.clone());
        match answer.transpose()? {
            Some((pairs, now)) if query.index == index || now > index => Ok(Some(pairs)),
            // It asked for an older change, which this waiter knows; or it was given up.
            _ => Ok(None),
        }
    }

    /// How long a query takes at most, after so many for the same purpose.
    pub fn length_of(&self, looks: u32) -> Duration {
        FIRST.saturating_mul(1 << looks.min(16)).min(self.read_wait)
    }

    fn start(self: &Rc<Self>, path: String, index: u64, looks: u32) -> Rc<Query> {
        let answer = watch::Sender::new(None);
        let query = Rc::new(Query { index, answer });
        self.queries.borrow_mut().insert(path.clone(), query.clone());
        let (link, asked) = (self.clone(), query.clone());
        tokio::task::spawn_local(async move {
            let _turn = link.waits.turn().await;
            let mut answer = None;
            // Those who wanted it may have left while it waited for its turn.
            if asked.answer.receiver_count() > 0 {
                let wait = match link.waits.are_plenty() {
                    true => link.length_of(looks),
                    false => SHORT,
                };
                let reply = link.block(&path, index, wait.min(link.read_wait)).await;
                answer = Some(reply.and_then(|reply| Ok((Rc::new(link.pairs(&reply)?), reply.index))));
            }
            link.queries.borrow_mut().remove(&path);
            asked.answer.send_replace(answer);
        });
        query
    }
}
