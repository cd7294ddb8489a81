//! Locks of the machine: the table in a file that unrelated processes share. Every call but those for marks and reservations is answered at once.
//! When others grant or steal something, the thread's listener is called, and asks for the news: an array of numbers, in which a ticket says that its
//! request was granted, and minus a handle that a hold of this mutex was stolen, the one whose ticket follows, or that by the word if 0 follows. Calls
//! that may bring news give them as well.

mod file_batches;

use super::codes::RequestFlags;
use super::environment::{self, find};
use super::event::{snapshot_json, snapshots_json};
use super::failure::{Failure, or_failure};
use super::guard;
use super::memberships::{PRIVATE, is_off, member_at};
use super::raw::{Export, Js, Value, entry};
use super::table::{outcome_answer, ticket};
use super::wakeup::Wakeup;
use ipc_mutex_core::error::{Error, Kind, Result};
use ipc_mutex_core::ids::Ticket;
use ipc_mutex_local::shared_table::{Crowd, Handle, News, Seen, Session};
use ipc_mutex_runtime as runtime;
use napi::bindgen_prelude::{Either, Undefined};
use napi::{Env, sys};
use napi_derive::napi;
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use std::ptr;
use std::sync::atomic::AtomicU32;
use std::sync::{Arc, LazyLock};

/// A manager with many names joins, opens and closes for each lock.
pub const RAW_FUNCTIONS: &[Export] = &[
    ("machineJoin", join),
    ("machineOpen", open),
    ("machineClose", close),
    ("machineRequest", request),
    ("machineFinish", finish),
    ("machineReleaseFast", release_fast),
    ("machineHear", hear),
    ("machineSteal", steal),
    ("machineToken", token),
];

/// What a JavaScript thread has with one table.
struct Joined {
    environment: u32,
    /// Ends before the session closes the descriptor that it polls.
    _wakeup: Wakeup,
    session: Session,
}

#[derive(Default)]
struct Sessions {
    all: FxHashMap<u32, Arc<Joined>>,
    last: u32,
}

static SESSIONS: LazyLock<Mutex<Sessions>> = LazyLock::new(Mutex::default);

/// Frees all that a thread has.
pub fn environment_ended(id: u32) {
    let ended: Vec<_> = SESSIONS
        .lock()
        .all
        .extract_if(|_, joined| joined.environment == id)
        .collect();
    // Not under the lock: it takes a while.
    drop(ended);
}

fn find_session(number: u32) -> Result<Arc<Joined>> {
    let found = SESSIONS.lock().all.get(&number).cloned();
    found.ok_or_else(|| Error::new(Kind::LockLost, "the thread has left the lock table"))
}

fn join_table(js: Js, environment: u32, text: &str, listener: Value, is_node: bool) -> Result<u32> {
    let member = member_at(text)?;
    let is_here = |joined: &Joined| joined.environment == environment && Arc::ptr_eq(&joined.session.member, &member);
    if let Some((number, _)) = SESSIONS.lock().all.iter().find(|(_, joined)| is_here(joined)) {
        return Ok(*number);
    }
    let thread = find(environment).map_or(0, |environment| environment.thread);
    let session = Session::join(member, thread, environment::host())?;
    let wakeup = Wakeup::new(js, &session, listener, is_node)
        .map_err(|cause| Error::new(Kind::Server, "cannot start a thread for lpm: locks").because(cause))?;
    let mut sessions = SESSIONS.lock();
    sessions.last = sessions.last.wrapping_add(1);
    let number = sessions.last;
    let joined = Joined {
        environment,
        _wakeup: wakeup,
        session,
    };
    sessions.all.insert(number, Arc::new(joined));
    Ok(number)
}

/// News as an array; undefined if there are none.
fn told(js: Js, news: Vec<News>) -> Value {
    if news.is_empty() {
        return ptr::null_mut();
    }
    // Tickets are numbers from 1 to 2^53.
    let number = |ticket: Ticket| ticket.to_u64() as f64;
    js.array(news.into_iter().flat_map(|one| match one {
        News::Granted(ticket) => vec![js.number(number(ticket))],
        News::Stolen(handle, ticket) => vec![js.number(-f64::from(handle.0)), js.number(ticket.map_or(0.0, number))],
    }))
}

/// The news; false if there was no such request, or an error as an object.
fn ended(js: Js, result: Result<Option<Vec<News>>>) -> Value {
    match result {
        Ok(Some(news)) => told(js, news),
        Ok(None) => js.flag(false),
        Err(error) => js.error(&error),
    }
}

/// The folder of the table that this process shares with those that it tells; undefined if it has none, now and later.
#[napi]
pub fn machine_private() -> guard::Result<Either<String, Undefined>> {
    guard::run(|| {
        if let Some(folder) = &*PRIVATE {
            // Whoever is told does not make it again if somebody has deleted it.
            let _ = member_at(folder);
        }
        PRIVATE.clone().into()
    })
}

/// Ends all that the threads of a process have in the table of `machinePrivate`.
#[napi]
pub fn machine_evict(pid: u32) -> guard::Result<()> {
    guard::run(|| {
        if let Some(folder) = &*PRIVATE
            && let Ok(member) = member_at(folder)
        {
            let _ = member.evict(pid);
        }
    })
}

entry! {
    /// `machineJoin(env, place, listener, isNode)`: the number of this thread's session at the table of a URL's folder, or of a private one, or an error as an
    /// object. The listener of a new session is called when there is something to hear.
    join(4) |js, args| {
        match join_table(js, js.u32(args[0]), &js.string(args[1]).unwrap_or_default(), args[2], js.bool(args[3])) {
            Ok(number) => js.number(f64::from(number)),
            Err(error) => js.error(&error),
        }
    }
}

/// The words of the locks; undefined where there can be no view of them.
#[napi(ts_return_type = "ArrayBuffer | undefined")]
pub fn machine_words(js: Env, session: u32) -> guard::Result<Value> {
    guard::run(|| view(js, session, |session| Some(session.words())))
}

/// The words that show whether `machineHear` has anything to tell; undefined wherever `machineWords` is. See `lib/models/machine/news-flag.js`.
#[napi(ts_return_type = "ArrayBuffer | undefined")]
pub fn machine_news_flag(js: Env, session: u32) -> guard::Result<Value> {
    guard::run(|| view(js, session, Session::sign_to_news))
}

/// An ArrayBuffer over words of a session's table; undefined where there can be none.
fn view(js: Env, session: u32, choose: fn(&Session) -> Option<&'static [AtomicU32]>) -> Value {
    let joined = find_session(session).ok().filter(|_| !is_off());
    let Some(words) = joined.and_then(|joined| choose(&joined.session)) else {
        return ptr::null_mut();
    };
    let mut buffer = ptr::null_mut();
    // `ArrayBuffer::from_external` would copy the words where the runtime refuses foreign memory.
    // SAFETY: the memory stays in place as long as the process lives. All sides use atomic operations only.
    let status = unsafe {
        let data = words.as_ptr().cast_mut().cast();
        sys::napi_create_external_arraybuffer(js.raw(), data, size_of_val(words), None, ptr::null_mut(), &mut buffer)
    };
    if status == sys::Status::napi_ok {
        buffer
    } else {
        ptr::null_mut()
    }
}

/// Where the words say whose requests are served, and what they say there as long as this thread's are. See `lib/models/machine/word.js`.
#[napi]
pub fn machine_sign(session: u32) -> guard::Result<Either<Vec<u32>, Undefined>> {
    guard::run(|| {
        let joined = find_session(session).ok();
        let sign = joined.and_then(|joined| Some(vec![joined.session.sign()?, joined.session.owner()]));
        sign.into()
    })
}

entry! {
    /// `machineOpen(session, id, label)`: where the lock's word is, times 2^32, plus the mutex's handle; or an error as an object.
    /// An object with the two would cost more than the opening.
    open(3) |js, args| {
        let opened = find_session(js.u32(args[0])).and_then(|joined| {
            let id = js.string(args[1]).unwrap_or_default();
            joined.session.open(&id, js.string(args[2]).as_deref())
        });
        match opened {
            Ok(opened) => js.number(((opened.word as u64) << 32 | u64::from(opened.handle.0)) as f64),
            Err(error) => js.error(&error),
        }
    }
}

entry! {
    /// `machineClose(session, handle)`: news. What the mutex holds and waits for has ended, but for its hold by the word.
    close(2) |js, args| {
        let news = find_session(js.u32(args[0])).and_then(|joined| joined.session.close(Handle(js.u32(args[1]))));
        told(js, news.unwrap_or_default())
    }
}

entry! {
    /// `machineRequest(session, handle, flags, cell)`: the ticket if granted, minus the ticket if queued, 0 if neither, or an error as an object.
    /// The fencing token of a grant goes into `cell`.
    request(4) |js, args| {
        let RequestFlags { mode, attempt, .. } = RequestFlags::decode(js.u32(args[2]));
        match find_session(js.u32(args[0])).and_then(|joined| joined.session.request(Handle(js.u32(args[1])), mode, attempt)) {
            Ok(outcome) => outcome_answer(js, outcome, args[3]),
            Err(error) => js.error(&error),
        }
    }
}

fn with_ticket<R>(js: Js, args: [Value; 2], act: impl FnOnce(&Session, Ticket) -> Result<R>) -> Result<R> {
    let ticket = ticket(js, args[1]).ok_or_else(|| Error::new(Kind::NotAcquired, "no such request"))?;
    act(&find_session(js.u32(args[0]))?.session, ticket)
}

entry! {
    /// `machineFinish(session, ticket, cell)`: releases or withdraws. News, false if there is no such request any more, or an error as an object.
    /// If the only news is a grant, the answer is its ticket, and its fencing token goes into `cell`: an array would cost more than the release.
    finish(3) |js, args| {
        let answer = with_ticket(js, [args[0], args[1]], |session, ticket| {
            let news = session.finish(ticket)?;
            if let Some([News::Granted(next)]) = news.as_deref()
                && let Some(token) = session.token(*next)
            {
                js.carry(args[2], token);
                return Ok(js.number(next.to_u64() as f64));
            }
            Ok(ended(js, Ok(news)))
        });
        answer.unwrap_or_else(|error| js.error(&error))
    }
}

entry! {
    /// `machineReleaseFast(session, handle)`: the same for a hold that was taken by the word and cannot be released by it.
    release_fast(2) |js, args| {
        ended(js, find_session(js.u32(args[0])).and_then(|joined| joined.session.release_fast(Handle(js.u32(args[1])))))
    }
}

entry! {
    /// `machineHear(session, isRung)`: news, or an error as an object. `isRung` when the listener was called.
    hear(2) |js, args| {
        let hear = if js.bool(args[1]) { Session::hear_ring } else { Session::hear };
        match find_session(js.u32(args[0])).and_then(|joined| hear(&joined.session)) {
            Ok(news) => told(js, news),
            Err(error) => js.error(&error),
        }
    }
}

entry! {
    /// `machineSteal(session, handle)`: the ticket, and behind it the news, or an error as an object.
    steal(2) |js, args| {
        match find_session(js.u32(args[0])).and_then(|joined| joined.session.steal(Handle(js.u32(args[1])))) {
            Ok((ticket, news)) => js.array([js.number(ticket.to_u64() as f64), told(js, news)]),
            Err(error) => js.error(&error),
        }
    }
}

/// Ends all that the thread has in the session's table.
#[napi]
pub fn machine_leave(session: u32) -> guard::Result<()> {
    guard::run(|| {
        let ended = SESSIONS.lock().all.remove(&session);
        drop(ended);
    })
}

entry! {
    /// `machineToken(session, ticket)`: the fencing token of a hold.
    token(2) |js, args| {
        with_ticket(js, args, |session, ticket| Ok(session.token(ticket)))
            .ok()
            .flatten()
            .map_or(ptr::null_mut(), |token| js.bigint(token.0))
    }
}

/// Whether a living process holds the lock by a request.
#[napi]
pub fn machine_is_taken(session: u32, handle: u32) -> guard::Result<Either<bool, Failure>> {
    guard::run(|| or_failure(find_session(session).and_then(|joined| joined.session.is_taken(Handle(handle)))))
}

/// The holders and waiters of a lock, as the text that `lib/addon/snapshot.js` reads.
#[napi]
pub fn machine_snapshot(session: u32, handle: u32) -> guard::Result<Either<String, Failure>> {
    guard::run(|| {
        let seen = find_session(session).and_then(|joined| joined.session.snapshot(Handle(handle)));
        or_failure(seen.map(|seen| snapshot_json(&shown(seen))))
    })
}

/// As `machineSnapshot`, but the only waiter shown is the first of this process. Without `with_waiter`, it shows only the first holder.
#[napi]
pub fn machine_holders(session: u32, handle: u32, with_waiter: bool) -> guard::Result<Either<String, Failure>> {
    guard::run(|| {
        let seen = find_session(session).and_then(|joined| match with_waiter {
            true => joined.session.holders(Handle(handle)),
            false => joined.session.first_holder(Handle(handle)),
        });
        or_failure(seen.map(|seen| snapshot_json(&shown(seen))))
    })
}

/// As `machineSnapshot`, for all locks of the table.
#[napi]
pub fn machine_snapshots(session: u32) -> guard::Result<Either<String, Failure>> {
    guard::run(|| {
        or_failure(find_session(session).and_then(|joined| {
            let all = joined
                .session
                .snapshots()?
                .into_iter()
                .map(|(id, seen)| (id.into(), shown(seen)));
            Ok(snapshots_json(&all.collect::<Vec<_>>()))
        }))
    })
}

/// `calls` is a JSON array of `{ number, id, period }`; a period of null clears the mark. Each number later receives the previous mark,
/// in decimal. Returns true if the batch has started.
#[napi]
pub fn machine_change_marks(session: u32, calls: String) -> guard::Result<Either<bool, Failure>> {
    guard::run(|| or_failure(file_batches::start(session, &calls, file_batches::marks).map(|()| true)))
}

/// As `machineChangeMarks`, for calls with only a `number`, which later receives the marks of the folder as JSON.
#[napi]
pub fn machine_list_marks(session: u32, calls: String) -> guard::Result<Either<bool, Failure>> {
    guard::run(|| or_failure(file_batches::start(session, &calls, file_batches::mark_listings).map(|()| true)))
}

/// As `machineChangeMarks`, for operations on reservations, each with a `number` that later receives its answer.
#[napi]
pub fn machine_reservations(session: u32, calls: String) -> guard::Result<Either<bool, Failure>> {
    guard::run(|| or_failure(file_batches::start(session, &calls, file_batches::reservations).map(|()| true)))
}

/// As `machineReservations`, for the records of runs.
#[napi]
pub fn machine_runs(session: u32, calls: String) -> guard::Result<Either<bool, Failure>> {
    guard::run(|| or_failure(file_batches::start(session, &calls, file_batches::runs).map(|()| true)))
}

/// Where the session's table is.
#[napi]
pub fn machine_path(session: u32) -> guard::Result<Either<String, Undefined>> {
    guard::run(|| {
        let joined = find_session(session).ok();
        joined
            .map(|joined| joined.session.member.path().to_string_lossy().into_owned())
            .into()
    })
}

fn shown((held, pending): Crowd) -> runtime::Snapshot {
    runtime::Snapshot {
        held: held.into_iter().map(described).collect(),
        pending: pending.into_iter().map(described).collect(),
    }
}

fn described(seen: Seen) -> runtime::Info {
    runtime::Info {
        mode: seen.mode,
        token: seen.token.map(|token| token.0),
        host: Some(seen.host),
        pid: Some(seen.pid),
        thread: Some(seen.thread),
        label: seen.label,
        since: seen.since,
        session_since: None,
    }
}
