//! What must be true after every step.

use super::client::{Phase, Reply};
use super::{Cast, LONGEST_FREE, Role, TERMS, World, key, main_key, owner};
use crate::client::eviction::ledger_key;
use crate::client::script::Call;
use crate::mutex::answer;
use std::rc::Rc;

/// As in `lua/state.lua`.
const PARKED: u64 = 1 << 39;
/// The owner of the stand-in in `lua/ledger_holds.lua`.
const STAND_IN: &str = "evicted";

impl World {
    /// Runs a script of the client `caller`, brings what it publishes on its way, and looks whether it did right.
    pub(super) fn run(
        &mut self,
        cast: &Cast,
        caller: usize,
        steals: bool,
        call: &Call,
    ) -> Result<redis::Value, String> {
        let (before, queue) = (self.holders(), self.queue());
        let lives = Vec::from_iter(queue.iter().map(|(name, _)| self.score("beats", name)));
        let value = cast.interpreter.run(&mut self.server, call);
        for (channel, text) in std::mem::take(&mut self.server.published) {
            let digit = channel.bytes().find(u8::is_ascii_digit).unwrap_or(b'0');
            self.clients[usize::from(digit - b'0')]
                .replies
                .push_back(Reply::Message(text));
        }
        let (mut after, left) = (self.holders(), self.queue());
        let place_of = |name: &str| {
            queue
                .iter()
                .position(|(other, _)| **other == *name)
                .unwrap_or(queue.len())
        };
        // Readers that one script admits get their tokens in the order of the queue.
        after.sort_by_key(|(name, _)| place_of(name));
        for (name, token) in &after {
            if before.iter().any(|(other, _)| other == name) {
                continue;
            }
            if **name == *STAND_IN {
                match self.has_evicted {
                    true => continue,
                    false => return Err("a free lock seems evicted".to_owned()),
                }
            }
            if let Some(token) = *token {
                if token <= self.last_token {
                    return Err(format!("{name} has token {token} after {}", self.last_token));
                }
                self.last_token = token;
            }
            let place = place_of(name);
            // The server cannot tell a waiter that listens from one whose host has vanished.
            if **name != *owner(caller) && self.end_of_hold(name) > lives.get(place).copied().flatten() {
                return Err(format!("the grant to {name} outlasts its life as a waiter"));
            }
            let passed = queue[..place]
                .iter()
                .find(|(other, hears)| *hears && left.iter().any(|(still, _)| still == other));
            if let (Some((other, _)), false) = (passed, steals) {
                return Err(format!("{name} went before {other}"));
            }
        }
        if steals {
            self.rob(cast, &before);
        }
        for (at, client) in self.clients.iter_mut().enumerate() {
            client.was_granted |= cast.evicts && after.iter().any(|(name, _)| **name == *owner(at));
        }
        self.was_deleted &= after.is_empty();
        let is_awaited = left.iter().any(|(_, hears)| *hears);
        // A release that comes too late changes nothing, and need not look.
        let was_late = before.is_empty() && answer::released(&value) == Some(false);
        if after.is_empty() && is_awaited && !was_late && self.gap() == 0 {
            return Err("the lock is left free, and somebody waits".to_owned());
        }
        let mut keys = self.server.keys.iter();
        match keys.find(|(key, (_, until))| until.is_none() && ***key != *ledger_key(None)) {
            Some((key, _)) => Err(format!("{key} never runs out")),
            None => Ok(value),
        }
    }

    /// Those of `before` who do not hold the lock any more have been robbed: they may believe in it until they hear of that.
    pub(super) fn rob(&mut self, cast: &Cast, before: &[(Rc<str>, Option<u64>)]) {
        let after = self.holders();
        for (at, client) in self.clients.iter_mut().enumerate() {
            let name = if cast.roles[at] == Role::Old {
                "old".to_owned()
            } else {
                owner(at)
            };
            let has = |holders: &[(Rc<str>, _)]| holders.iter().any(|(other, _)| **other == *name);
            client.is_robbed |= (has(before) || client.was_granted) && !has(&after);
        }
    }

    /// Who holds the lock as the server sees it, with the tokens.
    pub(super) fn holders(&self) -> Vec<(Rc<str>, Option<u64>)> {
        let Some(value) = self.server.get(&main_key()) else {
            return Vec::new();
        };
        let words: Vec<&str> = value.splitn(4, ' ').collect();
        match words[..] {
            ["ipc-mutex:x", owner, token, _] => vec![(owner.into(), token.parse().ok())],
            ["ipc-mutex:s"] => {
                let now = self.server.ms();
                let readers = self.server.sorted(&key("readers")).into_iter();
                let token = |name: &str| self.entry(name, 4)?.parse().ok();
                readers
                    .filter(|(until, _)| *until > now)
                    .map(|(_, name)| (name.clone(), token(name)))
                    .collect()
            }
            _ => vec![("old".into(), None)],
        }
    }

    fn score(&self, part: &str, name: &str) -> Option<u64> {
        let mut members = self.server.sorted(&key(part)).into_iter();
        members.find(|(_, other)| ***other == *name).map(|(score, _)| score)
    }

    /// The millisecond at which the server ends the hold of `name`, if it has one.
    fn end_of_hold(&self, name: &str) -> Option<u64> {
        self.holders().iter().find(|(other, _)| **other == *name)?;
        let main = self.server.keys.get(&*main_key())?.1?;
        Some(self.score("readers", name).map_or(main, |own| own.min(main)))
    }

    /// A word of what the server keeps about a waiter or reader.
    fn entry(&self, name: &str, word: usize) -> Option<&str> {
        self.server.field(&key("info"), name)?.split(' ').nth(word)
    }

    /// Who waits, in order, and whether the server can tell that one anything.
    fn queue(&self) -> Vec<(Rc<str>, bool)> {
        let now = self.server.ms();
        let beats = self.server.sorted(&key("beats"));
        let mut queue = self.server.sorted(&key("queue"));
        queue.sort_by_key(|(ticket, _)| ticket % PARKED);
        queue
            .into_iter()
            .map(|(_, name)| {
                let channel = self.entry(name, 3);
                let is_heard = channel.is_some_and(|channel| self.server.heard.iter().any(|heard| **heard == *channel));
                let is_alive = beats.iter().any(|(until, other)| *other == name && *until > now);
                (name.clone(), is_heard && is_alive)
            })
            .collect()
    }

    pub(super) fn is_valid(&self, cast: &Cast, at: usize) -> bool {
        match (self.clients[at].phase, cast.roles[at]) {
            (Phase::Held(since), Role::Old) => self.now.since(since) < TERMS.ttl,
            (Phase::Held(since), _) => self.now < TERMS.valid_until(since),
            _ => false,
        }
    }

    pub(super) fn exclusion(&self, cast: &Cast) -> Result<(), String> {
        let believers: Vec<usize> = (0..self.clients.len())
            .filter(|at| self.is_valid(cast, *at) && !self.clients[*at].is_robbed)
            .collect();
        if believers.len() > 1 && believers.iter().any(|at| cast.roles[*at] != Role::Shared) {
            return Err(format!("{believers:?} hold the lock together"));
        }
        Ok(())
    }

    /// No holder believes in more time than the server gives it.
    pub(super) fn leases_are_covered(&self, cast: &Cast) -> Result<(), String> {
        for (at, client) in self.clients.iter().enumerate() {
            if let Phase::Held(since) = client.phase
                && cast.roles[at] != Role::Old
                && !client.is_robbed
            {
                let believed = TERMS.valid_until(since).since(self.now).as_millis() as u64;
                let recorded = self.server.sorted(&ledger_key(None)).first().map(|(end, _)| *end);
                let end = self.end_of_hold(&owner(at));
                let end = if self.has_evicted { recorded.or(end) } else { end };
                let given = end.map_or(0, |end| end.saturating_sub(self.server.ms()));
                if believed > given {
                    return Err(format!("{at} believes in {believed} ms, and has {given} ms"));
                }
            }
        }
        Ok(())
    }

    /// Who was told that it has left neither holds nor waits.
    pub(super) fn no_traces(&self) -> Result<(), String> {
        let (holders, queue) = (self.holders(), self.queue());
        for (at, _) in self
            .clients
            .iter()
            .enumerate()
            .filter(|(_, client)| client.phase == Phase::Done)
        {
            let name = owner(at);
            if holders.iter().any(|(other, _)| **other == *name) || queue.iter().any(|(other, _)| **other == *name) {
                return Err(format!("{name} has left, and the server still has it"));
            }
        }
        Ok(())
    }

    /// Soon after the lock will be free by itself, one of those who wait asks for it.
    pub(super) fn somebody_looks(&self, cast: &Cast) -> Result<(), String> {
        // A waiter learns of an eviction with its next renewal.
        if self.was_deleted || self.has_evicted {
            return Ok(());
        }
        let Some(next) = (0..self.clients.len())
            .filter_map(|at| self.next_question(cast, at))
            .min()
        else {
            return Ok(());
        };
        let left = match self.server.keys.get(&*main_key()) {
            Some((_, until)) => until.map_or(u64::MAX / 2, |until| until.saturating_sub(self.server.ms())),
            None => self.gap(),
        };
        // That it is free earlier because a reader has left is found with the next renewal.
        let is_shared = self
            .server
            .get(&main_key())
            .is_some_and(|value| **value == *"ipc-mutex:s");
        if next > left + LONGEST_FREE && !(is_shared && left > LONGEST_FREE) {
            return Err(format!("the lock is free in {left} ms, and nobody asks for {next} ms"));
        }
        Ok(())
    }
}
