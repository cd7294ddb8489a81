//! What one read shows of a semaphore. Nothing here asks the server.

use super::keys::{Keys, Note, SHARED};
use crate::client::bundle::Answer;
use crate::client::kv::{Pair, pair, pairs};
use crate::session::lease::Renewal;
use etcd_client::{GetOptions, ResponseHeader, TxnOp};
use ipc_mutex_admission::{Census, Waiter};
use std::collections::HashMap;

const READS: usize = 3;

#[derive(Default)]
pub struct PermitView {
    pub census: Census,
    pub header: Option<ResponseHeader>,
    pub main: Option<Pair>,
    /// The keys of the holders, by owner. `places` has those of the waiters.
    pub holders: HashMap<String, Pair>,
    pub places: HashMap<String, Pair>,
    /// The revision at which the newest holder entered.
    pub last_entry: i64,
    /// A renewal of the main key's lease that was answered before this view was asked for.
    pub common: Option<Renewal>,
}

impl AsRef<Census> for PermitView {
    fn as_ref(&self) -> &Census {
        &self.census
    }
}

impl PermitView {
    pub fn reads(keys: &Keys) -> [TxnOp; READS] {
        let all = |prefix: &str| TxnOp::get(prefix, Some(GetOptions::new().with_prefix()));
        [TxnOp::get(&*keys.main, None), all(&keys.readers), all(&keys.queue)]
    }

    /// The view in `answer`, whose transaction must end with [`Self::reads`].
    pub fn new(answer: &Answer) -> Self {
        let answers = answer.response.op_responses();
        let answers = &answers[answers.len().saturating_sub(READS)..];
        let mut view = Self {
            header: answer.header.clone(),
            main: pair(answers, 0).map(Pair::from),
            ..Self::default()
        };
        view.census.is_closed = view.main.as_ref().is_some_and(|main| main.value != SHARED);
        pairs(answers, 1)
            .iter()
            .for_each(|holder| view.add_holder(holder.into()));
        let mut places = Vec::from_iter(pairs(answers, 2).iter().map(Pair::from));
        // The places of one revision stay in the order of their keys.
        places.sort_by_key(|place| place.created);
        for place in places {
            let Note {
                info, owner, passable, ..
            } = Note::parse(&place.value);
            view.census.queue.push(Waiter {
                key: place.key.clone(),
                owner: owner.clone(),
                mode: info.mode,
                is_passable: passable,
            });
            view.places.insert(owner, place);
        }
        view
    }

    /// The view after a direct entry has put these `holders`. The last operation of `answer` has read the main key.
    pub fn after_entry(&self, answer: &Answer, holders: Vec<(String, Vec<u8>)>, lease: i64) -> Self {
        let (answers, created) = (answer.response.op_responses(), answer.revision());
        let main = pair(&answers, answers.len().saturating_sub(1)).map(Pair::from);
        let mut view = Self {
            header: answer.header.clone(),
            main,
            ..Self::default()
        };
        view.census.held = self.census.held;
        for (key, value) in holders {
            view.add_holder(Pair {
                key,
                value,
                lease,
                created,
                changed: created,
            });
        }
        view
    }

    pub fn revision(&self) -> i64 {
        self.header.as_ref().map_or(0, ResponseHeader::revision)
    }

    fn add_holder(&mut self, holder: Pair) {
        let Note { info, owner, .. } = Note::parse(&holder.value);
        self.census.held = self.census.held.saturating_add(info.mode.weight());
        self.census.holders.insert(owner.clone());
        self.last_entry = self.last_entry.max(holder.created);
        self.holders.insert(owner, holder);
    }
}
