//! The role of this process in its cluster, and a worker's way to the primary.
//!
//! A worker's main thread talks to the primary, and relays for the other threads of the process ([`relay_send`]). The messages are
//! opaque here; see `lib/models/cluster/frames.js`.

use super::environment::{self, find};
use super::event::Event;
use super::guard;
use super::raw::{Export, entry};
use ipc_mutex_runtime::EnvId;
use napi_derive::napi;
use parking_lot::Mutex;
use std::sync::atomic::{AtomicU32, Ordering};

pub const RAW_FUNCTIONS: &[Export] = &[("relaySend", relay_send), ("clusterIsCut", is_cut)];

/// What the main thread has found out about the process: a number of `lib/models/cluster/role.js`, 0 as long as it has not.
static ROLE: AtomicU32 = AtomicU32::new(0);

/// The environment that relays for the other threads of a worker process; 0 for none.
static RELAY: AtomicU32 = AtomicU32::new(0);

/// The descriptor of a worker's channel to its primary, negative for none or [`CLOSED`], and which file it was: once closed, it is soon that of another one.
static CHANNEL: Mutex<(i32, Option<File>)> = Mutex::new((-1, None));

const CLOSED: i32 = -2;

/// Device and number.
#[cfg(unix)]
type File = (libc::dev_t, libc::ino_t);
#[cfg(not(unix))]
type File = ();

/// Notifies the relay that an environment has ended.
pub fn environment_ended(env: EnvId) {
    if RELAY
        .compare_exchange(env, 0, Ordering::SeqCst, Ordering::SeqCst)
        .is_err()
        && let Some(relay) = find(RELAY.load(Ordering::SeqCst))
    {
        relay.inbox.push(Event::Relay(env, None));
    }
}

/// Sets the process's role unless `role` is 0, and returns the role.
#[napi]
pub fn cluster_role(role: u32) -> guard::Result<u32> {
    guard::run(|| {
        if role != 0 {
            ROLE.store(role, Ordering::SeqCst);
        }
        ROLE.load(Ordering::SeqCst)
    })
}

/// From now on this environment relays; all others receive the text.
#[napi]
pub fn relay_serve(env: u32, text: String) -> guard::Result<()> {
    guard::run(|| {
        RELAY.store(env, Ordering::SeqCst);
        environment::tell_others(env, || Event::Relay(env, Some(text.clone().into())));
    })
}

entry! {
    /// `relaySend(from, to, text)`: tells environment `to`, or the one that relays if that is 0; false if there is none.
    relay_send(3) |js, args| {
        let to = match js.u32(args[1]) {
            0 => RELAY.load(Ordering::SeqCst),
            to => to,
        };
        let environment = find(to);
        let from = js.u32(args[0]);
        // Whoever has left is not spoken for again: nobody would end that.
        if let (Some(environment), Some(_), Some(text)) = (&environment, find(from), js.string(args[2])) {
            environment.inbox.push(Event::Relay(from, Some(text.into())));
        }
        js.flag(environment.is_some())
    }
}

/// Records the descriptor of this process's channel to its primary, for `clusterIsCut`. -1: there is none; -2: it is closed.
#[napi]
pub fn cluster_channel(descriptor: i32) -> guard::Result<()> {
    guard::run(|| *CHANNEL.lock() = (descriptor, file_at(descriptor)))
}

entry! {
    /// `clusterIsCut()`: whether the channel is closed, which a thread that computes has not heard yet. On Windows, only whether the main thread has heard it.
    is_cut(0) |js, _args| {
        let (descriptor, file) = *CHANNEL.lock();
        js.flag(descriptor == CLOSED || descriptor >= 0 && (is_hung_up(descriptor) || file_at(descriptor) != file))
    }
}

#[cfg(unix)]
fn is_hung_up(descriptor: i32) -> bool {
    let mut request = libc::pollfd {
        fd: descriptor,
        // Linux tells this anyway, macOS nothing to who asks for nothing.
        events: libc::POLLHUP,
        revents: 0,
    };
    // SAFETY: a pointer to a local, and the number of its elements.
    unsafe { libc::poll(&mut request, 1, 0) == 1 }
}

#[cfg(unix)]
fn file_at(descriptor: i32) -> Option<File> {
    let mut status = std::mem::MaybeUninit::<libc::stat>::uninit();
    // SAFETY: a pointer to a local, which is filled if the answer is 0.
    unsafe { (libc::fstat(descriptor, status.as_mut_ptr()) == 0).then(|| status.assume_init()) }
        .map(|status| (status.st_dev, status.st_ino))
}

#[cfg(not(unix))]
fn is_hung_up(_descriptor: i32) -> bool {
    false
}

#[cfg(not(unix))]
fn file_at(_descriptor: i32) -> Option<File> {
    None
}
