//! Keeping sessions and holds alive, what proves that, and finding out which holds are gone.
//!
//! A server answers a renewal from its own list of sessions as long as it takes itself for the leader, and one that was stopped and
//! goes on does so for a moment after another was elected. So a renewal counts only if the leader is the same before it was
//! sent and after a consistent read that was asked for later: the read shows that a leader who knew that it was one has answered since,
//! and whoever is elected starts every session anew with its full time.

use super::http::txn::{self, Op, Outcome, Pair};
use super::http::{Fault, Lane, Link};
use super::keys;
use super::legacy;
use super::process::{Consul, Hold, trace_key};
use super::session::{self, Sessions};
use super::view::View;
use crate::backend::{LockRequest, Owner, Stage};
use crate::clock;
use crate::core::time::Moment;
use crate::error::{Kind, Result};
use futures_util::stream::{self, FuturesUnordered, StreamExt};
use std::cell::Cell;
use std::collections::HashSet;
use std::rc::Rc;

/// How often a renewal is repeated at once because the leader changed, or because somebody else's session has come to lock a shared lock.
const REPEATED: u32 = 3;
/// How many sessions of others are renewed at a time.
const AT_ONCE: usize = 8;

impl Consul {
    /// The sessions of this process, made anew if they ended, and with more than half of their life before them.
    pub async fn sessions(&self) -> Result<Rc<Sessions>> {
        match (self.lively_sessions(), self.me.upgrade()) {
            (Some(sessions), _) => Ok(sessions),
            // To the end, whoever waits for it: sessions that nobody knows would stay for all their time.
            (None, Some(me)) => self.establishing.join(me.establish()).await,
            (None, None) => Err(self.link.closed().into()),
        }
    }

    async fn establish(self: Rc<Self>) -> Result<Rc<Sessions>> {
        if let Some(sessions) = self.present_sessions()
            && self.renew_sessions(&sessions, Lane::Call, None).await?
        {
            return Ok(sessions);
        }
        let sessions = Sessions::make(&self.link, &self.context.identity, &self.options).await?;
        if self.closed.get() {
            sessions.destroy(&self.link).await;
            return Err(self.link.closed().into());
        }
        self.sessions.replace(Some(sessions.clone()));
        Ok(sessions)
    }

    /// Renews the sessions of the process, and those of others that lock its shared locks or this `former` hold, and notes what is proven. `false` if one
    /// of its own has ended, and then every hold is lost.
    async fn renew_sessions(&self, sessions: &Rc<Sessions>, lane: Lane, former: Option<&Hold>) -> Result<bool, Fault> {
        // A process that gets no answers cannot clear its keys away, so it must not keep them alive.
        if clock::now().since(sessions.renewed_at.get()) >= sessions.ttl {
            self.link.leader(lane).await?;
        }
        for _ in 0..REPEATED {
            let leader = sessions.leader.borrow().clone();
            let begun = clock::now();
            // One after another: for that, there is a connection in any case.
            for session in [&sessions.own, &sessions.leads, &sessions.readers] {
                if !session::renew(&self.link, lane, session).await? {
                    self.end(sessions, "the session ended");
                    return Ok(false);
                }
            }
            let renew = |group: String| async move {
                let sent = clock::now();
                (session::renew(&self.link, lane, &group).await, group, sent)
            };
            let groups = stream::iter(self.foreign_groups(sessions, former)).map(renew);
            let groups: Vec<_> = groups.buffer_unordered(AT_ONCE).collect().await;
            // Only a renewal that others could see counts. This begins with a consistent read.
            if !self.answer_ping(sessions, lane).await? {
                self.end(sessions, "others found it dead");
                return Ok(false);
            }
            let now = self.link.leader(lane).await?;
            sessions.leader.replace(now.clone());
            if now == leader {
                sessions.renewed_at.set(sessions.renewed_at.get().max(begun));
                // One that ended, or was not reached, keeps its date: what became of the holds behind it says [`Consul::check`].
                let renewed = groups.into_iter().filter(|(answer, ..)| matches!(answer, Ok(true)));
                self.groups
                    .borrow_mut()
                    .extend(renewed.map(|(_, group, sent)| (group, sent)));
                return Ok(true);
            }
        }
        let message = format!("the Consul cluster of {} changes its leader", self.link.peer.name);
        Err(Fault::without_effect(Kind::Connect, message))
    }

    /// Renews the sessions behind a hold whose ask was over before that was done. Else the next would need as long, and might give up as well.
    pub fn renew_for_the_next(&self, sessions: &Rc<Sessions>, hold: &Hold) -> impl Future<Output = ()> + use<> {
        let (me, sessions, hold) = (self.me.clone(), sessions.clone(), hold.clone());
        async move {
            let is_due =
                |me: &Rc<Self>| !me.closed.get() && !sessions.ended.get() && me.fresh_since(&hold, &sessions).is_none();
            if let Some(me) = me.upgrade().filter(is_due) {
                let own = me.clone();
                drop(me.catching_up.join(async move {
                    // If that fails, the next does it itself.
                    let _ = own.renew_sessions(&sessions, Lane::Call, Some(&hold)).await;
                }));
            }
        }
    }

    /// Shows whoever has sent a ping that this process lives, see [`super::liveness`]. `false` if it was given up. Begins with a consistent read.
    pub async fn answer_ping(&self, sessions: &Sessions, lane: Lane) -> Result<bool, Fault> {
        let ping = keys::ping(&sessions.key);
        let pairs = self.link.read(lane, &sessions.path()).await?;
        let mine = txn::find(&pairs, &sessions.key).is_some_and(|pair| pair.session() == Some(sessions.own.as_str()));
        if mine && txn::find(&pairs, &ping).is_none() {
            return Ok(true);
        }
        // The watch may never see this ping, and the caller may care for one hold only.
        if txn::find(&pairs, &ping).is_some_and(|ping| ping.value() == keys::NOW) {
            self.owes_look.set(true);
        }
        // A token that may not read keys is shown none; this is refused then.
        let ops = [
            Op::CheckSession(sessions.key.clone(), sessions.own.clone()),
            Op::Delete(ping),
        ];
        Ok(matches!(self.link.txn(lane, &ops).await?, Outcome::Done(_)))
    }

    /// The sessions of other processes that lock the leader keys of holds of this one. Forgets those that have not for a while: whoever reads
    /// again and again need not renew them each time.
    fn foreign_groups(&self, sessions: &Sessions, former: Option<&Hold>) -> HashSet<String> {
        let holds = self.holds();
        let groups = holds.iter().chain(former).filter_map(|hold| hold.group.as_deref());
        let foreign: HashSet<String> = groups
            .filter(|group| *group != sessions.readers)
            .map(str::to_owned)
            .collect();
        let is_known = |group: &String, renewed_at: &mut Moment| foreign.contains(group) || self.is_fresh(*renewed_at);
        self.groups.borrow_mut().retain(is_known);
        foreign
    }

    /// Proves those of these holds that the server still has, and gives the owners of the others. Holds that are granted meanwhile come along:
    /// they count from the renewal before, and have no time to wait for the next.
    pub async fn renew_all(&self, asks: &[Rc<LockRequest>]) -> Result<Vec<Owner>> {
        let (asked, begun): (HashSet<&Owner>, _) = (asks.iter().map(|ask| &ask.owner).collect(), clock::now());
        let is_due = |hold: &Hold| asked.contains(&hold.ask.owner) || hold.since >= begun;
        self.look_at_holds(is_due).await?;
        if self.present_sessions().is_none() && asks.is_empty() {
            self.sessions().await?;
        }
        // Each loss was told at once; but nobody may believe in what is not held here.
        let there: HashSet<Owner> = self.holds().iter().map(|hold| hold.ask.owner.clone()).collect();
        let is_gone = |ask: &&Rc<LockRequest>| ask.stage() == Stage::Held && !there.contains(&ask.owner);
        Ok(asks.iter().filter(is_gone).map(|ask| ask.owner.clone()).collect())
    }

    /// Proves those of the `chosen` holds that the server still has, and tells of the others.
    pub async fn look_at_holds(&self, chosen: impl Fn(&Hold) -> bool) -> Result<()> {
        let Some(sessions) = self.present_sessions() else {
            return Ok(());
        };
        let owed = Cell::new(false);
        let holds = || {
            let (holds, others): (Vec<_>, Vec<_>) = self.holds().into_iter().partition(&chosen);
            if others.is_empty() && self.owes_look.take() {
                owed.set(true);
            }
            holds
        };
        let looked = self.renew_holds(&sessions, Lane::Renewal, holds).await;
        if looked.is_err() && owed.get() {
            self.owes_look.set(true);
        }
        looked?;
        let rested = self.unlocked.borrow_mut().rested();
        let link = self.link.clone();
        self.background.run(async move { legacy::delete(&link, rested).await });
        Ok(())
    }

    /// Renews the sessions. Of what `holds` gives then, proves those that the server still has, and forgets the others.
    pub async fn renew_holds(&self, sessions: &Rc<Sessions>, lane: Lane, holds: impl Fn() -> Vec<Hold>) -> Result<()> {
        for _ in 0..REPEATED {
            if !self.renew_sessions(sessions, lane, None).await? || self.check(sessions, &holds()).await? {
                break;
            }
        }
        Ok(())
    }

    /// From when this hold counts its time; `None` if that is not known.
    pub fn leased_at(&self, hold: &Hold, sessions: &Sessions) -> Option<Moment> {
        let own = sessions.renewed_at.get();
        match &hold.group {
            Some(group) if *group != sessions.readers => Some(own.min(*self.groups.borrow().get(group)?)),
            _ => Some(own),
        }
    }

    /// The same, if a hold may begin with that.
    pub fn fresh_since(&self, hold: &Hold, sessions: &Sessions) -> Option<Moment> {
        self.leased_at(hold, sessions).filter(|at| self.is_fresh(*at))
    }

    /// Proves every hold whose keys are as they were when it was granted, and forgets the others. `false` if there are
    /// shared ones whose leader key has come to a session that was not renewed.
    async fn check(&self, sessions: &Sessions, holds: &[Hold]) -> Result<bool> {
        let (mut is_whole, mut unknown, asked) = (true, None, clock::now());
        let looks = holds.iter().map(|hold| find(&self.link, hold.clone()));
        let mut looks: FuturesUnordered<_> = looks.collect();
        while let Some(found) = looks.next().await {
            let (hold, is_there) = match found {
                Ok(found) => found,
                Err(fault) => {
                    unknown = Some(fault);
                    continue;
                }
            };
            let traces = self.traces.borrow();
            let Some(trace) = traces.get(&trace_key(&hold.ask)).filter(|trace| !trace.leaving.get()) else {
                continue;
            };
            // What was released, or taken again, while we asked is neither here nor gone.
            let mut known = trace.hold.borrow_mut();
            let Some(present) = known.take_if(|present| present.index == hold.index) else {
                continue;
            };
            if is_there {
                // It may move again before each look, so that the session which was renewed is never the right one. But whatever becomes of this
                // one, which has no shorter a time to live, the key stays closed for its lock delay.
                if let Some(group) = hold.group.clone().filter(|_| hold.group != present.group)
                    && session::lock_delay(&self.options) >= sessions.ttl
                {
                    let mut groups = self.groups.borrow_mut();
                    let date = groups.entry(group).or_insert(asked);
                    *date = asked.max(*date);
                }
                match self.leased_at(known.insert(hold), sessions) {
                    Some(sent) => present.ask.confirmed(sent),
                    None => is_whole = false,
                }
            } else if present.ask.stage() == Stage::Held {
                self.lose(&present.ask, "its keys were taken or deleted");
            }
        }
        unknown.map_or(Ok(is_whole), |fault| Err(fault.into()))
    }
}

/// Looks for the keys of this hold. It comes back as it is now, and with whether it is there.
async fn find(link: &Rc<Link>, mut hold: Hold) -> Result<(Hold, bool), Fault> {
    let leader = keys::leader(&hold.ask.id);
    let reader = hold.group.as_ref().map(|_| keys::reader(&hold.ask.id, &hold.slot));
    let own = reader.as_ref().unwrap_or(&leader);
    // Reads, which cannot fail. A check fails for each hold that is released meanwhile, and all that travel with it would have to go again.
    let reads = reader.iter().chain([&leader]).cloned().map(Op::Tree).collect();
    let stands = |pairs: &[Pair]| txn::find(pairs, own).is_some_and(|pair| pair.modify_index == hold.index);
    let mut outcome = link.txn_with_others(Lane::Renewal, reads).await?;
    if !matches!(&outcome, Outcome::Done(pairs) if stands(pairs)) {
        // A token that may not read keys is shown none; this is denied then.
        let checks = vec![Op::CheckIndex(own.clone(), hold.index), Op::Get(leader.clone())];
        outcome = link.txn_with_others(Lane::Renewal, checks).await?;
    }
    let Outcome::Done(pairs) = outcome else {
        return Ok((hold, false));
    };
    if hold.group.is_none() {
        return Ok((hold, true));
    }
    // The readers' leader key may have come to another session, see [`View::heir`], or not be theirs any more.
    let leader: Vec<Pair> = txn::find(&pairs, &leader).into_iter().cloned().collect();
    hold.group = View::new(&hold.ask.id, &leader).group().map(str::to_owned);
    let is_there = hold.group.is_some();
    Ok((hold, is_there))
}
