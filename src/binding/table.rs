//! The lock tables on this process's heap: that of `spm:`, and that of `mpm:` in a primary whose workers cannot map a shared table.
//!
//! Both have the same functions, named `local…` and `cluster…`. Only `spm:` also has words that JavaScript changes without a call.
//!
//! A call that lets in waiters of the calling thread returns them as *grants*: 0 for none, the cookie for a single one of the calling owner,
//! and otherwise owner, cookie and ticket of each in one array. Other threads get theirs through their inboxes.
//! A call that takes a `cell` writes the fencing token of a single grant there.

use super::codes::RequestFlags;
use super::codes::table::{GRANTED_ALREADY, UNKNOWN};
use super::environment::{self, find};
use super::event::{Event, snapshot_json, snapshots_json};
use super::guard;
use super::raw::{Export, Js, Value, entry};
use ipc_mutex_core::clock;
use ipc_mutex_core::ids::{OwnerId, Ticket};
use ipc_mutex_core::table::{Cancelled, Outcome};
use ipc_mutex_local::local::names::Place;
use ipc_mutex_local::local::{Deliver, Granted, Handle, Info, LocalTable, Snapshot, Stolen, Who};
use ipc_mutex_runtime::{self as runtime, EnvId};
use napi::bindgen_prelude::{Either, Undefined};
use napi::{Env, sys};
use napi_derive::napi;
use parking_lot::RwLock;
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::mem;
use std::os::raw::c_void;
use std::ptr;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, LazyLock};

/// A manager opens and closes a handle for each call that misses its fast path.
pub const RAW_FUNCTIONS: &[Export] = &[
    ("localOpen", open::<Process>),
    ("localClose", close::<Process>),
    ("localRequest", request::<Process>),
    ("localSteal", steal::<Process>),
    ("localRelease", release::<Process>),
    ("localCancel", cancel::<Process>),
    ("localToken", token::<Process>),
    ("clusterOpen", open::<Cluster>),
    ("clusterClose", close::<Cluster>),
    ("clusterRequest", request::<Cluster>),
    ("clusterSteal", steal::<Cluster>),
    ("clusterRelease", release::<Cluster>),
    ("clusterCancel", cancel::<Cluster>),
    ("clusterToken", token::<Cluster>),
    ("localReleaseFast", release_fast),
    ("localPutFirst", put_first),
    ("localHolds", holds),
    ("localIsHeld", is_held),
    ("localLossEpoch", loss_epoch),
    ("localConvertName", convert_name),
];

/// What differs between the two tables.
pub trait Scope: Send + Sync + 'static {
    fn table() -> &'static LocalTable;
    /// The environment that makes an owner's calls and receives its events.
    fn environment(owner: OwnerId) -> Option<EnvId>;
    fn grant_event(grant: &Granted) -> Event;
    fn theft_event(stolen: &Stolen) -> Event;
}

/// `spm:`. Each environment is an owner, with the same number.
struct Process;

impl Scope for Process {
    fn table() -> &'static LocalTable {
        static TABLE: LazyLock<LocalTable> = LazyLock::new(|| new_table(Process));
        &TABLE
    }

    fn environment(owner: OwnerId) -> Option<EnvId> {
        Some(owner.0)
    }

    fn grant_event(grant: &Granted) -> Event {
        Event::Local(grant.cookie, grant.ticket.to_u64())
    }

    fn theft_event(stolen: &Stolen) -> Event {
        Event::Stolen(stolen.handle.0, stolen.ticket.map_or(0, Ticket::to_u64))
    }
}

/// `mpm:`. The primary's main thread serves one owner for each client in a worker.
struct Cluster;

static CLUSTER_OWNERS: LazyLock<RwLock<HashMap<OwnerId, EnvId>>> = LazyLock::new(RwLock::default);

impl Scope for Cluster {
    fn table() -> &'static LocalTable {
        static TABLE: LazyLock<LocalTable> = LazyLock::new(|| new_table(Cluster));
        &TABLE
    }

    fn environment(owner: OwnerId) -> Option<EnvId> {
        CLUSTER_OWNERS.read().get(&owner).copied()
    }

    fn grant_event(grant: &Granted) -> Event {
        Event::Cluster(grant.owner.0, grant.cookie, grant.ticket.to_u64())
    }

    fn theft_event(stolen: &Stolen) -> Event {
        Event::ClusterStolen(stolen.owner.0, stolen.handle.0, stolen.cookie)
    }
}

/// Tokens start at the wall clock in nanoseconds, so they also grow from one run of the program to the next.
fn new_table(scope: impl Scope) -> LocalTable {
    LocalTable::new(clock::wall_ms().saturating_mul(1_000_000), Box::new(Router(scope)))
}

/// Counts thefts, each before its thief learns of the grant.
static THEFTS: LazyLock<Arc<AtomicU32>> = LazyLock::new(Arc::default);

/// The call that is running on this thread. The lists are empty between calls, and kept for their memory.
#[derive(Default)]
struct Caller {
    environment: Cell<Option<EnvId>>,
    own_grants: RefCell<Vec<Granted>>,
    /// Of the other owners that the environment serves.
    served_grants: RefCell<Vec<Granted>>,
    served_thefts: RefCell<Vec<Stolen>>,
}

thread_local!(static CALLER: Caller = Caller::default());

/// Sends an owner's events to the running call if its environment serves that owner, and otherwise to an inbox.
struct Router<S>(S);

impl<S: Scope> Router<S> {
    fn route<T: Copy>(owner: OwnerId, items: &[T], list: fn(&Caller) -> &RefCell<Vec<T>>, event: fn(&T) -> Event) {
        let Some(env) = S::environment(owner) else { return };
        // A thread that is ending may have dropped its locals, and makes no call.
        if CALLER.try_with(|caller| caller.environment.get()) == Ok(Some(env)) {
            CALLER.with(|caller| list(caller).borrow_mut().extend_from_slice(items));
        } else if let Some(environment) = find(env) {
            for item in items {
                environment.inbox.push(event(item));
            }
        }
    }
}

impl<S: Scope> Deliver for Router<S> {
    fn granted(&self, owner: OwnerId, grants: &[Granted]) {
        Self::route(owner, grants, |caller| &caller.served_grants, S::grant_event);
    }

    fn stolen(&self, stolen: Stolen) {
        Self::route(stolen.owner, &[stolen], |caller| &caller.served_thefts, S::theft_event);
    }
}

/// Runs a call of `owner` that may let waiters in. Returns the grants, or the call's error code.
fn granting<S: Scope>(js: Js, owner: u32, call: impl FnOnce(OwnerId, &mut Vec<Granted>) -> Result<(), i32>) -> Value {
    granting_with_token::<S>(js, owner, None, call)
}

fn granting_with_token<S: Scope>(
    js: Js,
    owner: u32,
    cell: Option<Value>,
    call: impl FnOnce(OwnerId, &mut Vec<Granted>) -> Result<(), i32>,
) -> Value {
    let owner = OwnerId(owner);
    CALLER.with(|caller| {
        let mut own = caller.own_grants.borrow_mut();
        caller.environment.set(S::environment(owner));
        let result = call(owner, &mut own);
        caller.environment.set(None);
        let mut served = caller.served_grants.borrow_mut();
        let answer = match (result, served.as_slice(), own.as_slice()) {
            (Err(code), ..) => js.int(code),
            (Ok(()), [], []) => js.int(0),
            (Ok(()), [], [grant]) if grant.cookie.cast_signed() > 0 => {
                if let Some(cell) = cell {
                    js.carry(cell, grant.token);
                }
                js.int(grant.cookie.cast_signed())
            }
            (Ok(()), served, own) => js.array(served.iter().chain(own).flat_map(|grant| {
                [grant.owner.0.into(), grant.cookie.into(), ticket_number(grant.ticket)].map(|number| js.number(number))
            })),
        };
        own.clear();
        served.clear();
        answer
    })
}

/// The number of a new environment, which is also an owner in the table of `spm:`.
pub fn new_environment() -> EnvId {
    Process::table().new_owner().0
}

/// Frees everything of an environment, and of the owners that it served.
pub fn environment_ended(env: EnvId) {
    Process::table().owner_gone(OwnerId(env));
    let served: Vec<_> = CLUSTER_OWNERS.write().extract_if(|_, by| *by == env).collect();
    for (owner, _) in served {
        Cluster::table().owner_gone(owner);
    }
}

pub(super) fn ticket(js: Js, value: Value) -> Option<Ticket> {
    Ticket::from_u64(js.u53(value))
}

/// Exact, because tickets are numbers from 1 to 2^53.
fn ticket_number(ticket: Ticket) -> f64 {
    ticket.to_u64() as f64
}

/// [`outcome_number`] as the answer of a call, which writes the token of a grant into `cell`.
pub(super) fn outcome_answer(js: Js, outcome: Outcome, cell: Value) -> Value {
    if let Outcome::Granted(_, token) = outcome {
        js.carry(cell, token);
    }
    js.number(outcome_number(outcome))
}

/// The ticket if granted, minus the ticket if queued, 0 if neither.
fn outcome_number(outcome: Outcome) -> f64 {
    match outcome {
        Outcome::Granted(ticket, _) => ticket_number(ticket),
        Outcome::Queued(ticket) => -ticket_number(ticket),
        Outcome::Busy => 0.0,
    }
}

entry! {
    /// `…Open(owner, id, label, pid, thread)`: `{ chunk, offset, handle }`, or undefined if the table is full or the owner gone.
    open<S: Scope>(5) |js, args| {
        let who = Who {
            label: js.string(args[2]).map(Into::into),
            pid: js.u32(args[3]),
            thread: js.u32(args[4]),
        };
        let id = js.string(args[1]).unwrap_or_default();
        match S::table().open(&id, OwnerId(js.u32(args[0])), who) {
            Ok(opened) => js.object(&[
                ("chunk", js.number(f64::from(opened.slot.chunk))),
                ("offset", js.number(f64::from(opened.slot.offset))),
                ("handle", js.number(f64::from(opened.handle.0))),
            ]),
            Err(_) => ptr::null_mut(),
        }
    }
}

entry! {
    /// `…Close(owner, handle)`: grants, or [`UNKNOWN`]. Frees a hold by the word. The caller ends the requests that have tickets.
    close<S: Scope>(2) |js, args| {
        granting::<S>(js, js.u32(args[0]), |_, own| S::table().close(Handle(js.u32(args[1])), own).map_err(|_| UNKNOWN))
    }
}

entry! {
    /// `…Request(handle, flags, cookie, label, cell)`: see [`outcome_number`]. A label replaces that of the handle.
    request<S: Scope>(5) |js, args| {
        let RequestFlags { mode, attempt, .. } = RequestFlags::decode(js.u32(args[1]));
        let since = Some(clock::coarse_wall_ms());
        let outcome = S::table().request(Handle(js.u32(args[0])), mode, attempt, js.u32(args[2]), since, js.shared_string(args[3]));
        outcome_answer(js, outcome.unwrap_or(Outcome::Busy), args[4])
    }
}

entry! {
    /// `…Steal(owner, handle, cookie, label)`: an array of the ticket (0 if the table is full), and then owner, handle, cookie and ticket (0 for a hold by
    /// the word) of each hold of the calling thread that ended.
    steal<S: Scope>(4) |js, args| CALLER.with(|caller| {
        let mut own = Vec::new();
        caller.environment.set(S::environment(OwnerId(js.u32(args[0]))));
        let (since, label) = (Some(clock::coarse_wall_ms()), js.shared_string(args[3]));
        let outcome = S::table().steal(Handle(js.u32(args[1])), js.u32(args[2]), since, label, &mut own);
        caller.environment.set(None);
        THEFTS.fetch_add(1, Ordering::SeqCst);
        let ended = caller.served_thefts.take().into_iter().chain(own).flat_map(|stolen| {
            [stolen.owner.0.into(), stolen.handle.0.into(), stolen.cookie.into(), stolen.ticket.map_or(0.0, ticket_number)]
        });
        js.array([outcome.map_or(0.0, outcome_number)].into_iter().chain(ended).map(|number| js.number(number)))
    })
}

entry! {
    /// `…Release(owner, ticket, cell)`: grants, or [`UNKNOWN`].
    release<S: Scope>(3) |js, args| granting_with_token::<S>(js, js.u32(args[0]), Some(args[2]), |owner, own| {
        S::table().release(ticket(js, args[1]).ok_or(UNKNOWN)?, owner, own).map_err(|_| UNKNOWN)
    })
}

entry! {
    /// `…Cancel(owner, ticket)`: grants, [`GRANTED_ALREADY`] or [`UNKNOWN`].
    cancel<S: Scope>(2) |js, args| granting::<S>(js, js.u32(args[0]), |owner, own| {
        match S::table().cancel(ticket(js, args[1]).ok_or(UNKNOWN)?, owner, own) {
            Cancelled::Withdrawn(()) => Ok(()),
            Cancelled::AlreadyGranted => Err(GRANTED_ALREADY),
            Cancelled::Unknown => Err(UNKNOWN),
        }
    })
}

entry! {
    /// `…Token(ticket)`: the fencing token of a hold, or undefined.
    token<S: Scope>(1) |js, args| match ticket(js, args[0]).and_then(|ticket| S::table().token(ticket)) {
        Some(token) => js.bigint(token.0),
        None => ptr::null_mut(),
    }
}

/// The holders and waiters of a lock, as the text that `lib/addon/snapshot.js` reads.
#[napi]
pub fn local_snapshot(id: String) -> guard::Result<String> {
    guard::run(|| snapshot_json(&shown(Process::table().snapshot(&id))))
}

/// As `localSnapshot`, in the table of `mpm:`.
#[napi]
pub fn cluster_snapshot(id: String) -> guard::Result<String> {
    guard::run(|| snapshot_json(&shown(Cluster::table().snapshot(&id))))
}

/// As `localSnapshot`, but the only waiter shown is the first of process `pid`. With the `pid` 0, it shows only the first holder.
/// `of_cluster` chooses the table of `mpm:`.
#[napi]
pub fn local_holders(id: String, pid: u32, of_cluster: bool) -> guard::Result<String> {
    guard::run(|| {
        let seen = match (of_cluster, pid) {
            (true, 0) => Cluster::table().first_holder(&id),
            (true, _) => Cluster::table().holders(&id, pid),
            (false, 0) => Process::table().first_holder(&id),
            (false, _) => Process::table().holders(&id, pid),
        };
        snapshot_json(&shown(seen))
    })
}

/// As `localSnapshot`, for all locks.
#[napi]
pub fn local_snapshots() -> guard::Result<String> {
    guard::run(snapshots::<Process>)
}

/// As `localSnapshots`, in the table of `mpm:`.
#[napi]
pub fn cluster_snapshots() -> guard::Result<String> {
    guard::run(snapshots::<Cluster>)
}

fn snapshots<S: Scope>() -> String {
    let all = S::table().snapshots().into_iter().map(|(id, seen)| (id, shown(seen)));
    snapshots_json(&all.collect::<Vec<_>>())
}

/// Returns a new owner, served by this environment.
#[napi]
pub fn cluster_owner(env: u32) -> guard::Result<u32> {
    guard::run(|| {
        let owner = Cluster::table().new_owner();
        CLUSTER_OWNERS.write().insert(owner, env);
        owner.0
    })
}

/// Frees everything of the owner. Returns grants.
#[napi(ts_return_type = "number | number[]")]
pub fn cluster_gone(js: Env, owner: u32) -> guard::Result<Value> {
    guard::run(|| {
        granting::<Cluster>(js.into(), owner, |owner, _| {
            CLUSTER_OWNERS.write().remove(&owner);
            Cluster::table().owner_gone(owner);
            Ok(())
        })
    })
}

entry! {
    /// `localReleaseFast(owner, handle)`: grants, or [`UNKNOWN`]. For a hold that was taken by the word and cannot be freed by it.
    release_fast(2) |js, args| granting::<Process>(js, js.u32(args[0]), |_, own| {
        Process::table().release_fast(Handle(js.u32(args[1])), own).map_err(|_| UNKNOWN)
    })
}

entry! {
    /// `localLossEpoch()`: a number that changes with each theft.
    loss_epoch(0) |js, _args| js.number(f64::from(THEFTS.load(Ordering::SeqCst)))
}

/// The number of `localLossEpoch` in shared memory. Undefined wherever `localWords` is.
#[napi(ts_return_type = "ArrayBuffer | undefined")]
pub fn local_thefts(js: Env) -> guard::Result<Either<Value, Undefined>> {
    guard::run(|| shared(js, Arc::clone(&THEFTS)).into())
}

entry! {
    /// `localPutFirst(ticket)`: an exclusive request that waits goes before all others.
    put_first(1) |js, args| {
        if let Some(ticket) = ticket(js, args[0]) {
            Process::table().put_first(ticket);
        }
        js.undefined()
    }
}

entry! {
    /// `localHolds(handle)`: whether what the handle took on the fast path is still its own.
    holds(1) |js, args| js.flag(Process::table().holds(Handle(js.u32(args[0]))))
}

entry! {
    /// `localIsHeld(ticket)`: whether that is a hold.
    is_held(1) |js, args| js.flag(ticket(js, args[0]).is_some_and(|ticket| Process::table().is_held(ticket)))
}

/// The words of a chunk. Undefined where the runtime allows no memory that is not its own; then JavaScript asks the table each time.
#[napi(ts_return_type = "ArrayBuffer | undefined")]
pub fn local_words(js: Env, chunk: u32) -> guard::Result<Either<Value, Undefined>> {
    guard::run(|| Process::table().chunk(chunk).and_then(|chunk| shared(js, chunk)).into())
}

#[napi(object, object_from_js = false)]
pub struct Stamps {
    #[napi(ts_type = "ArrayBuffer")]
    pub stamps: Value,
    #[napi(ts_type = "ArrayBuffer")]
    pub last_token: Value,
}

/// The stamps of a chunk. Undefined wherever `localWords` is.
#[napi]
pub fn local_stamps(js: Env, chunk: u32) -> guard::Result<Either<Stamps, Undefined>> {
    guard::run(|| {
        let table = Process::table();
        let buffers = shared(js, table.stamps(chunk)).zip(shared(js, table.last_token()));
        buffers.map(|(stamps, last_token)| Stamps { stamps, last_token }).into()
    })
}

/// An ArrayBuffer over memory that stays in place as long as anybody has it, with atomics of type `T`; `None` where the runtime allows none.
/// `ArrayBuffer::from_external` would make a copy there.
fn shared<T: 'static + ?Sized>(js: Env, memory: Arc<T>) -> Option<Value> {
    let bytes = mem::size_of_val::<T>(&memory);
    // One count belongs to the ArrayBuffer, until `drop_shared`.
    let hint = Box::into_raw(Box::new(memory));
    let mut buffer = ptr::null_mut();
    // SAFETY: the memory stays in place until the finalizer drops the count. All sides use atomic operations only, but for the names of
    // `local::names`, which are written by one side before an atomic operation and read by the other one after it.
    unsafe {
        let data = Arc::as_ptr(&*hint).cast_mut().cast::<c_void>();
        let status = sys::napi_create_external_arraybuffer(
            js.raw(),
            data,
            bytes,
            Some(drop_shared::<T>),
            hint.cast(),
            &mut buffer,
        );
        if status != sys::Status::napi_ok {
            drop(Box::from_raw(hint));
            return None;
        }
    }
    Some(buffer)
}

unsafe extern "C" fn drop_shared<T: ?Sized>(_env: sys::napi_env, _data: *mut c_void, hint: *mut c_void) {
    // SAFETY: the box that `shared` made.
    drop(unsafe { Box::from_raw(hint.cast::<Arc<T>>()) });
}

#[napi(object, object_from_js = false)]
pub struct Places {
    pub first: u32,
    #[napi(ts_type = "ArrayBuffer")]
    pub places: Value,
    #[napi(ts_type = "ArrayBuffer")]
    pub buckets: Value,
    #[napi(ts_type = "ArrayBuffer")]
    pub tokens: Value,
}

/// What the handle's owner needs to take locks by name; undefined where there can be no view of that.
#[napi]
pub fn local_places(js: Env, handle: u32) -> guard::Result<Either<Places, Undefined>> {
    guard::run(|| places(js, Handle(handle)).into())
}

fn places(js: Env, handle: Handle) -> Option<Places> {
    let (first, places, buckets) = Process::table().places(handle).ok()?;
    Some(Places {
        first: first.0,
        places: shared(js, places)?,
        buckets: shared(js, buckets)?,
        tokens: shared(js, Process::table().last_token())?,
    })
}

entry! {
    /// `localConvertName(place, handle)`: the ticket of a hold that was taken by name, now one of this handle; 0 if it has ended.
    convert_name(2) |js, args| {
        let ticket = Process::table().convert_name(Place(js.u32(args[0])), Handle(js.u32(args[1])));
        js.number(ticket.map_or(0, Ticket::to_u64) as f64)
    }
}

/// Everybody at one lock, as users are shown it.
fn shown(seen: Snapshot) -> runtime::Snapshot {
    runtime::Snapshot {
        held: seen.held.into_iter().map(described).collect(),
        pending: seen.pending.into_iter().map(described).collect(),
    }
}

/// What users are shown of a holder or waiter of this process.
fn described(info: Info) -> runtime::Info {
    runtime::Info {
        mode: info.mode,
        token: info.token.map(|token| token.0),
        host: Some(environment::host().to_owned()),
        pid: Some(info.tag.who.pid),
        thread: Some(info.tag.who.thread),
        label: info.tag.who.label.as_deref().map(str::to_owned),
        since: info.tag.since,
        session_since: None,
    }
}
