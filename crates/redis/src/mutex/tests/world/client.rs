//! What a process does: as the backend and the runtime do it, with the real rules by which a waiter waits.

use super::{Cast, TERMS, World, channel};
use crate::mutex::answer::{self, Message, Micros, Standing};
use crate::mutex::groups::Step;
use crate::mutex::waiting::{Next, Wait};
use ipc_mutex_backend::{Attempt, Grant};
use ipc_mutex_core::mode::Mode;
use ipc_mutex_core::time::Moment;
use redis::Value;
use std::collections::VecDeque;
use std::mem::take;
use std::rc::Rc;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Phase {
    Idle,
    Asking,
    /// Queued, in answer to the question that the server calls so.
    Waiting(Micros),
    /// Since this moment, as far as is proven.
    Held(Moment),
    Leaving,
    Done,
    Dead,
}

#[derive(Debug, Clone, Copy, Hash)]
pub enum Request {
    Ask(Moment),
    Release,
    /// The express lane's first call for a step.
    Simply(Step, Moment),
    /// The express lane's call for a place in the queue.
    Join(Moment),
}

#[derive(Debug, Clone, Hash)]
pub enum Reply {
    Standing(Moment, Micros, Standing),
    Released,
    /// The express lane's first call has left its step undone.
    Undone(Step),
    Message(Rc<str>),
}

#[derive(Debug, Clone, Hash)]
pub struct Client {
    pub phase: Phase,
    pub wait: Wait,
    /// The number of its connection.
    pub line: u8,
    pub is_connected: bool,
    /// The runtime has not adopted its request, and the express lane has not found the lock taken.
    pub is_on_lane: bool,
    pub requests: VecDeque<Request>,
    pub replies: VecDeque<Reply>,
    /// The answer to a renewal: when that was sent, and whether it was about a hold.
    pub renewal: Option<(Moment, bool, Standing)>,
    pub has_renewed: bool,
    /// Somebody has stolen the lock from it, which it may not know yet.
    pub is_robbed: bool,
    /// The server has named it as a holder. Only noted where keys are evicted, after which the server names it no more.
    pub was_granted: bool,
}

impl Client {
    pub fn new(is_on_lane: bool) -> Self {
        Self {
            phase: Phase::Idle,
            wait: Wait::default(),
            line: 0,
            is_connected: false,
            is_on_lane,
            requests: VecDeque::new(),
            replies: VecDeque::new(),
            renewal: None,
            has_renewed: true,
            is_robbed: false,
            was_granted: false,
        }
    }
}

impl World {
    pub(super) fn ask(&mut self, at: usize) {
        let now = self.now;
        let client = &mut self.clients[at];
        client.is_on_lane &= client.phase == Phase::Idle;
        client.wait.asks();
        client.phase = Phase::Asking;
        client.requests.push_back(match client.is_on_lane {
            true => Request::Simply(Step::Acquire, now),
            false => Request::Ask(now),
        });
    }

    pub(super) fn leave(&mut self, at: usize) {
        let client = &mut self.clients[at];
        // Also after the end of the lease, because a release that was sent in time can arrive late.
        let is_simple = take(&mut client.is_on_lane) && matches!(client.phase, Phase::Held(_));
        client.phase = Phase::Leaving;
        client.requests.push_back(match is_simple {
            true => Request::Simply(Step::Release, self.now),
            false => Request::Release,
        });
    }

    /// A waiter does what follows from what it knows, and a holder whose lease is over leaves.
    pub(super) fn look(&mut self, at: usize) {
        let now = self.now;
        let client = &mut self.clients[at];
        match client.phase {
            Phase::Waiting(asked) => match client.wait.next(asked, now) {
                Next::Take(taken) => self.hold(at, taken),
                Next::Ask => self.ask(at),
                Next::Wait(_) => {}
            },
            Phase::Held(since) if now >= TERMS.valid_until(since) => self.leave(at),
            _ => {}
        }
    }

    fn hold(&mut self, at: usize, taken: Grant) {
        if self.now < TERMS.valid_until(taken.leased_at) {
            self.clients[at].phase = Phase::Held(taken.leased_at);
        } else {
            self.ask(at);
        }
    }

    pub(super) fn renew(&mut self, cast: &Cast, at: usize) -> Result<(), String> {
        let ask = &*cast.asks[at];
        let is_held = matches!(self.clients[at].phase, Phase::Held(_)) && ask.mode == Mode::Exclusive;
        let standing = if is_held && self.run(cast, at, false, &cast.calls.renew_simply(ask))? == Value::Int(1) {
            Standing::Held { token: None }
        } else {
            let value = self.run(
                cast,
                at,
                false,
                &cast.calls.renew(&[(cast.asks[at].clone(), ask.lease.terms.ttl)]),
            )?;
            answer::renewed(&value).ok_or("no answer to a renewal")?[0]
        };
        let client = &mut self.clients[at];
        client.has_renewed = true;
        if !matches!(client.phase, Phase::Leaving | Phase::Done) {
            client.renewal = Some((self.now, matches!(client.phase, Phase::Held(_)), standing));
        }
        if !cast.is_slow[at] {
            self.read_renewal(at);
        }
        Ok(())
    }

    pub(super) fn read_renewal(&mut self, at: usize) {
        let now = self.now;
        let client = &mut self.clients[at];
        match (client.renewal.take(), client.phase) {
            (Some((sent, true, Standing::Held { .. })), Phase::Held(since)) => {
                let is_over = now >= TERMS.valid_until(since);
                client.phase = Phase::Held(if is_over { since } else { since.max(sent) });
            }
            (Some((_, true, _)), Phase::Held(_)) => self.leave(at),
            (Some((sent, false, standing)), Phase::Asking | Phase::Waiting(_)) => {
                client
                    .wait
                    .learn(standing, sent, now, |place| place.pause(TERMS.ttl, |span| span));
                self.look(at);
            }
            _ => {}
        }
    }

    pub(super) fn serve(&mut self, cast: &Cast, at: usize) -> Result<(), String> {
        let client = &mut self.clients[at];
        let Some(request) = client.requests.pop_front() else {
            return Ok(());
        };
        let ask = &cast.asks[at];
        let reply = match request {
            Request::Ask(sent) | Request::Join(sent) => {
                let channel = channel(at, client.line);
                let (call, steals) = match (ask.attempt, request) {
                    (Attempt::Steal, _) => (cast.calls.steal(ask), true),
                    (_, Request::Join(_)) => (cast.calls.join(ask, &channel), false),
                    _ => (cast.calls.acquire(ask, Some(&channel)), false),
                };
                let value = self.run(cast, at, steals, &call)?;
                let (asked, standing) = answer::stands(&value).ok_or("no answer to a question")?;
                Reply::Standing(sent, asked, standing)
            }
            Request::Release => {
                self.run(cast, at, false, &cast.calls.release(ask))?;
                Reply::Released
            }
            Request::Simply(step, sent) => self.serve_simply(cast, at, step, sent)?,
        };
        let client = &mut self.clients[at];
        if client.phase != Phase::Dead {
            client.replies.push_back(reply);
        }
        Ok(())
    }

    fn serve_simply(&mut self, cast: &Cast, at: usize, step: Step, sent: Moment) -> Result<Reply, String> {
        let (calls, ask) = (&cast.calls, &cast.asks[at]);
        let call = match ask.mode {
            Mode::Exclusive => calls.together(step, &[calls.member(step, ask)]),
            Mode::Shared | Mode::Permits(_) => calls.shared_simply(step, ask),
        };
        let value = self.run(cast, at, false, &call)?;
        let standing = answer::taken(&value).or_else(|| Some(answer::stands(&value)?.1));
        Ok(match (step, standing) {
            (Step::Acquire, Some(held @ Standing::Held { .. })) => Reply::Standing(sent, 0, held),
            (Step::Release, _) if answer::released(&value) == Some(true) => Reply::Released,
            _ => Reply::Undone(step),
        })
    }

    pub(super) fn read(&mut self, at: usize) {
        let now = self.now;
        let client = &mut self.clients[at];
        match (client.replies.pop_front(), client.phase) {
            (Some(Reply::Standing(sent, asked, standing)), Phase::Asking) => match standing {
                Standing::Held { token } => self.hold(at, Grant { token, leased_at: sent }),
                Standing::Busy => self.leave(at),
                _ => {
                    client.phase = Phase::Waiting(asked);
                    client
                        .wait
                        .learn(standing, sent, now, |place| place.pause(TERMS.ttl, |span| span));
                    self.look(at);
                }
            },
            (Some(Reply::Undone(Step::Acquire)), Phase::Asking) => {
                client.is_on_lane = false;
                client.requests.push_back(Request::Join(now));
            }
            (Some(Reply::Undone(Step::Release)), Phase::Leaving) => self.leave(at),
            (Some(Reply::Released), Phase::Leaving) => self.end(at, Phase::Done),
            (Some(Reply::Message(text)), phase) => match (answer::message(&text), phase) {
                (Some((_, Message::Stolen)), Phase::Held(_)) => self.leave(at),
                (Some((_, message)), Phase::Asking | Phase::Waiting(_)) => {
                    client.wait.hear(message, now);
                    self.look(at);
                }
                _ => {}
            },
            _ => {}
        }
    }
}
