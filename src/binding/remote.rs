//! Locks on servers: each function hands a command to the runtime; answers come through the inbox.

use super::codes::RequestFlags;
use super::codes::lane::{NO_LINE, TOGETHER};
use super::environment::{self, find, runtime};
use super::event::Event;
use super::failure::Failure;
use super::guard;
use super::questions;
use super::raw::{Export, Js, Value, entry};
use ipc_mutex_backend::options::RemoteOptions;
use ipc_mutex_backend::secret::Secret;
use ipc_mutex_backend::url::Target;
use ipc_mutex_core::clock;
use ipc_mutex_core::error::{Error, Kind};
use ipc_mutex_runtime::express::{Departure, Express, Way};
use ipc_mutex_runtime::stores;
use ipc_mutex_runtime::{Ask, Call, Command, MaxHold, MutexId, Waiters, Wanted};
use napi::Env;
use napi::bindgen_prelude::{Either, Undefined};
use napi_derive::napi;
use std::ptr;
use std::time::Duration;

pub const RAW_FUNCTIONS: &[Export] = &[
    ("remoteRequest", request),
    ("remoteJobRequest", job_request),
    ("remoteCancel", cancel),
    ("remoteAnswered", answered),
    ("remoteRelease", release),
    ("remoteLimit", limit),
    ("remoteBelieved", believed),
    ("remoteLossEpoch", loss_epoch),
];

fn call(js: Js, env: Value, number: Value) -> Call {
    Call {
        env: js.u32(env),
        cookie: js.u32(number),
    }
}

pub fn wanted(mutex: u32, id: Option<String>) -> Wanted {
    Wanted {
        mutex: MutexId(mutex),
        id: id.map(Into::into),
    }
}

/// Calls that concern an open mutex; without a runtime there is none.
fn express(js: Js, call: impl FnOnce(&Express) -> Way) -> Value {
    let way = environment::running().map_or(Way::Runtime, |runtime| call(&runtime.express));
    match way {
        Way::Runtime => ptr::null_mut(),
        Way::NoLine => js.int(NO_LINE),
        Way::Lane(Departure::Together) => js.int(TOGETHER),
        Way::Lane(Departure::Now(bytes)) => js.latin1(&bytes),
    }
}

/// Takes the CA certificates of Node.js, if they are given. Returns whether they are still needed, because the system has none.
#[napi]
pub fn remote_roots(pem: Option<String>) -> guard::Result<bool> {
    guard::run(|| ipc_mutex_runtime::complete_roots(pem.as_deref()))
}

/// Returns the mutex's number; `call` is answered when it is open. `provider`, if it is not 0, receives questions for credentials.
/// `variables` has the values of those that the URL's target lists. A client that `only_looks` creates no table.
#[napi]
pub fn remote_open(
    env: u32,
    call: u32,
    url: String,
    label: Option<String>,
    provider: u32,
    variables: String,
    only_looks: Option<bool>,
) -> guard::Result<u32> {
    guard::run(|| {
        let adjust = |options: &mut RemoteOptions| options.only_looks = only_looks == Some(true);
        open(Call { env, cookie: call }, &url, label, provider, &variables, &adjust)
    })
}

/// As `remoteOpen`, for a client that takes no locks, and keeps only the runs of advisory locks.
#[napi]
pub fn remote_open_records(env: u32, call: u32, url: String, provider: u32, variables: String) -> guard::Result<u32> {
    guard::run(|| {
        let adjust = |options: &mut RemoteOptions| options.only_records = true;
        open(Call { env, cookie: call }, &url, None, provider, &variables, &adjust)
    })
}

fn open(
    call: Call,
    url: &str,
    label: Option<String>,
    provider: u32,
    variables: &str,
    adjust: &dyn Fn(&mut RemoteOptions),
) -> u32 {
    let env = call.env;
    let fail = |error: Error| {
        if let Some(environment) = find(env) {
            environment.inbox.push(Event::Failed(call.cookie, error));
        }
        0
    };
    let mut remote = match stores::parse(url).map(|parsed| parsed.target) {
        Ok(Target::Remote(remote)) => Box::new(remote),
        Ok(_) => return fail(Error::new(Kind::InvalidUrl, "not the URL of a lock on a server")),
        Err(error) => return fail(error),
    };
    remote.server.complete(variables);
    adjust(&mut remote.server.options);
    ipc_mutex_runtime::read_environment(&remote.server);
    remote.server.credentials.provider = questions::provider(env, provider);
    let runtime = match runtime() {
        Ok(runtime) => runtime,
        Err(cause) => {
            return fail(Error::new(Kind::Connect, "cannot start a thread for locks on servers").because(cause));
        }
    };
    let mutex = runtime.new_mutex();
    let thread = find(env).map_or(0, |environment| environment.thread);
    runtime.send(Command::Open {
        mutex,
        call,
        remote,
        label,
        thread,
    });
    mutex.0
}

/// Answers a question for credentials; `failure` says why there are none.
#[napi]
pub fn remote_credentials(
    question: u32,
    user: Option<String>,
    password: Option<String>,
    failure: Option<String>,
) -> guard::Result<()> {
    guard::run(|| {
        let given = match failure {
            Some(failure) => Err(failure),
            None => Ok((user, password.map(Secret::new))),
        };
        questions::answer(question, given);
    })
}

entry! {
    /// `remoteRequest(env, call, mutex, flags, line, id, maxHold, isAnnounced, label)`: which way it went. `line` is the number of the thread's connection
    /// in the lane, 0 for none; `id` that of the lock if it is not the mutex's own. `maxHold` is 0 for none; see [`MaxHold`].
    request(9) |js, args| send_request(js, args, false)
}

entry! {
    /// `remoteJobRequest()`: as `remoteRequest()`, for the try of a job.
    job_request(9) |js, args| send_request(js, args, true)
}

fn send_request(js: Js, args: [Value; 9], is_job: bool) -> Value {
    let call = call(js, args[0], args[1]);
    let RequestFlags {
        mode,
        attempt,
        fenced,
        defers_token,
    } = RequestFlags::decode(js.u32(args[3]));
    let line = line(js, args[4]);
    let lock = Wanted {
        mutex: MutexId(js.u32(args[2])),
        id: js.shared_string(args[5]),
    };
    let max_hold = length(js, args[6]).map(|length| match js.bool(args[7]) {
        true => MaxHold::Announced(length),
        false => MaxHold::FromGrant(length),
    });
    express(js, |express| {
        express.request(
            lock,
            call,
            Ask {
                mode,
                attempt,
                fenced,
                defers_token,
                is_job,
                max_hold,
                label: js.shared_string(args[8]),
            },
            line,
        )
    })
}

entry! {
    /// `remoteLimit(env, request, length, call)`: the hold ends `length` from now, or never for 0. `call`, unless it is 0, hears when that is in force.
    limit(4) |js, args| {
        let answer = Some(call(js, args[0], args[3])).filter(|call| call.cookie != 0);
        express(js, |express| {
            express.limit(call(js, args[0], args[1]), length(js, args[2]), answer);
            Way::Runtime
        })
    }
}

/// Milliseconds, of which 0 means no limit.
fn length(js: Js, value: Value) -> Option<Duration> {
    Some(Duration::from_millis(js.u32(value).into())).filter(|length| !length.is_zero())
}

entry! {
    /// `remoteCancel(env, call, request)`: `call` hears when the server has no trace of the request; with "1" if it waited behind a hold of this process.
    cancel(3) |js, args| {
        let request = call(js, args[0], args[2]);
        forget(request);
        express(js, |express| {
            express.cancel(request, call(js, args[0], args[1]));
            Way::Runtime
        })
    }
}

entry! {
    /// `remoteAnswered(env, call, request)`: `call` hears when the request has its answer, or has to wait for it.
    answered(3) |js, args| {
        express(js, |express| {
            express.answered(call(js, args[0], args[2]), call(js, args[0], args[1]));
            Way::Runtime
        })
    }
}

entry! {
    /// `remoteRelease(env, request, line)`: which way it went; the request hears how. `line` as above.
    release(3) |js, args| {
        let request = call(js, args[0], args[1]);
        forget(request);
        let line = line(js, args[2]);
        express(js, |express| express.release(request, line))
    }
}

fn line(js: Js, value: Value) -> Option<u32> {
    Some(js.u32(value)).filter(|line| *line != 0)
}

fn forget(request: Call) {
    if let Some(environment) = find(request.env) {
        environment.leases.lock().remove(request.cookie);
    }
}

entry! {
    /// `remoteBelieved(env, request)`: whether the lease of the hold is not over yet, now.
    believed(2) |js, args| js.flag(environment::is_valid(js.u32(args[0]), js.u32(args[1]), clock::now()))
}

entry! {
    /// `remoteLossEpoch(env)`: a number that changes when a hold of this thread may have been lost.
    loss_epoch(1) |js, args| {
        let epoch = find(js.u32(args[0])).map(|environment| environment.leases.lock().loss_epoch(clock::now()));
        js.number(epoch.map_or(-1.0, f64::from))
    }
}

/// Why a hold was lost that `remoteBelieved` has denied, if the runtime says so within 100 ms. The inbox still delivers the loss.
#[napi]
pub fn remote_loss(env: u32, request: u32) -> guard::Result<Option<Failure>> {
    guard::run(|| find(env)?.inbox.losses.take(request).as_ref().map(Failure::from))
}

/// For each of the ids, which are separated by spaces, the key by which a call for several names orders that lock.
/// Undefined if the URL's server knows locks by their ids.
#[napi(ts_return_type = "bigint[] | undefined")]
pub fn remote_order_keys(js: Env, url: String, ids: String) -> guard::Result<Either<Vec<Value>, Undefined>> {
    guard::run(|| {
        let Ok(Target::Remote(remote)) = stores::parse(&url).map(|parsed| parsed.target) else {
            return Either::B(());
        };
        let Some(key_of) = stores::capabilities(&remote.server).order_key else {
            return Either::B(());
        };
        // napi's own BigInt needs the feature `napi4`; see Cargo.toml.
        let keys = ids.split(' ').map(|id| Js::from(js).bigint(key_of(&remote.server, id)));
        Either::A(keys.collect())
    })
}

/// `call` receives the holders and waiters of the mutex's own lock, or of the lock `id`.
#[napi]
pub fn remote_query(env: u32, call: u32, mutex: u32, id: Option<String>) -> guard::Result<()> {
    guard::run(|| {
        if let Some(runtime) = environment::running() {
            runtime
                .express
                .query(wanted(mutex, id), Call { env, cookie: call }, Waiters::All);
        }
    })
}

/// As `remoteQuery`, but perhaps only one holder. `with_waiters` shows all holders, the waiters at the server, and the first inside this process.
#[napi]
pub fn remote_holders(env: u32, call: u32, mutex: u32, id: String, with_waiters: bool) -> guard::Result<()> {
    guard::run(|| {
        let waiters = if with_waiters {
            Waiters::FirstInside
        } else {
            Waiters::None
        };
        if let Some(runtime) = environment::running() {
            runtime
                .express
                .query(wanted(mutex, Some(id)), Call { env, cookie: call }, waiters);
        }
    })
}

/// `call` receives all locks of the mutex's server. `ids` are some that the server may not know, with spaces between them.
/// If there are `prefixes`, the ids that begin with none of them may be missing.
#[napi]
pub fn remote_list(env: u32, call: u32, mutex: u32, ids: String, prefixes: Vec<String>) -> guard::Result<()> {
    guard::run(|| {
        if let Some(runtime) = environment::running() {
            let ids = ids.split_whitespace().map(Into::into).collect();
            runtime
                .express
                .list(MutexId(mutex), Call { env, cookie: call }, ids, prefixes);
        }
    })
}

/// The mutex's holds are lost unless the next call comes within `limit` milliseconds.
#[napi]
pub fn remote_heartbeat(mutex: u32, limit: f64) -> guard::Result<()> {
    guard::run(|| {
        if let Some(runtime) = environment::running() {
            runtime.send(Command::Heartbeat {
                mutex: MutexId(mutex),
                limit: Duration::from_millis(limit as u64),
            });
        }
    })
}

/// Closes the mutex, and then answers `call`.
#[napi]
pub fn remote_close(env: u32, call: u32, mutex: u32) -> guard::Result<()> {
    guard::run(|| {
        if let Some(runtime) = environment::running() {
            runtime.express.close(MutexId(mutex), Call { env, cookie: call });
        }
    })
}
