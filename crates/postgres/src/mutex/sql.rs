//! What is said to the server, in SQL.
//!
//! Names are qualified, so that nobody's `search_path` can slip other functions in.

use super::key::{Key, Keys, Shape};
use crate::session::dedicated::Prepared;
use crate::session::sql::{MARKERS, WAIT};
use ipc_mutex_core::mode::Mode;

/// What to do with a lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verb {
    /// Take it if that is possible at once. The server says no as well if somebody waits who would conflict, so this never
    /// overtakes. No is null, and yes is the age of [`OLDEST_ID`] once the lock is taken.
    Try,
    /// Give it back.
    Free,
    /// The same two for arrays of keys, with an array of answers.
    TryEach,
    FreeEach,
    /// Tell whether a writer waits for it behind the session with the process id that is the last parameter, which has it shared, or waits
    /// for that. The server's own word for "behind" is "blocked by", also where both wait.
    IsAwaited,
    /// Draw a fencing token, whatever the lock: the transaction's id with its epoch, which grows from grant to grant. A transaction that only has an id
    /// is not flushed to disk when it commits, and after a crash the server would give the same id again; the logical message makes it one that has
    /// written, so that the answer comes after the flush, whatever `synchronous_commit` is by now.
    Token,
    /// The same without the flush: on disk only when a later `Token` is.
    Number,
}

/// A prepared statement about one lock. Its answer is one value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Call {
    pub verb: Verb,
    pub mode: Mode,
    pub shape: Shape,
}

impl Call {
    /// All that a session is asked which holds locks. It draws tokens where no other can be opened, as while a catalog is locked.
    pub fn all() -> impl Iterator<Item = Self> {
        use self::{Mode::*, Verb::*};
        let all = [
            (Try, Exclusive),
            (Try, Shared),
            (Free, Exclusive),
            (Free, Shared),
            (TryEach, Exclusive),
            (TryEach, Shared),
            (FreeEach, Exclusive),
            (FreeEach, Shared),
            (IsAwaited, Shared),
            (Number, Exclusive),
            (Token, Exclusive),
        ];
        let shaped = |(verb, mode)| [Shape::Big, Shape::Pair].map(|shape| Self { verb, mode, shape });
        all.into_iter().flat_map(shaped)
    }
}

impl Prepared for Call {
    fn id(&self) -> [u8; 3] {
        [
            self.verb as u8,
            u8::from(self.mode != Mode::Exclusive),
            self.shape as u8,
        ]
    }

    fn select(&self) -> String {
        let suffix = suffix(self.mode);
        let (key, pid, locator) = match self.shape {
            Shape::Big => ("($1)", "$2", "(($1::bigint >> 32) & 4294967295, $1 & 4294967295, 1)"),
            Shape::Pair => (
                "($1,$2)",
                "$3",
                "($1::int::bigint & 4294967295, $2::int::bigint & 4294967295, 2)",
            ),
        };
        let each = match self.shape {
            Shape::Big => "(a) FROM pg_catalog.unnest($1::bigint[]) k(a)",
            Shape::Pair => "(a,b) FROM ROWS FROM (pg_catalog.unnest($1::int[]), pg_catalog.unnest($2::int[])) k(a,b)",
        };
        let age = format!("pg_catalog.age('{OLDEST_ID}'::pg_catalog.xid)");
        match self.verb {
            Verb::Try => format!("SELECT CASE WHEN pg_catalog.pg_try_advisory_lock{suffix}{key} THEN {age} END"),
            Verb::Free => format!("SELECT pg_catalog.pg_advisory_unlock{suffix}{key}"),
            // A transaction keeps the first age that it reads, so all tries come before that.
            Verb::TryEach => format!(
                "SELECT ARRAY(SELECT CASE WHEN taken THEN {age} END \
                 FROM pg_catalog.unnest(ARRAY(SELECT pg_catalog.pg_try_advisory_lock{suffix}{each})) taken)"
            ),
            Verb::FreeEach => format!("SELECT ARRAY(SELECT pg_catalog.pg_advisory_unlock{suffix}{each})"),
            Verb::IsAwaited => format!(
                "SELECT EXISTS (SELECT FROM pg_catalog.pg_locks l WHERE l.locktype = 'advisory' AND NOT l.granted AND {DATABASE} \
                 AND l.mode = 'ExclusiveLock' AND (l.classid::bigint, l.objid::bigint, l.objsubid) = {locator} \
                 AND {pid}::int = ANY (pg_catalog.pg_blocking_pids(l.pid)))"
            ),
            Verb::Number => NUMBER.to_owned(),
            Verb::Token => TOKEN.to_owned(),
        }
    }

    fn may_grant(&self) -> bool {
        match self.verb {
            // If no writer waits, a reader joins the hold of its process without another statement.
            Verb::Try | Verb::TryEach | Verb::IsAwaited => true,
            Verb::Free | Verb::FreeEach | Verb::Token | Verb::Number => false,
        }
    }
}

/// The first ordinary transaction id. Its `age()` reveals the next id without using one up.
pub const OLDEST_ID: u32 = 3;

const NUMBER: &str = "SELECT pg_catalog.txid_current()";
const TOKEN: &str = "SELECT CASE WHEN pg_catalog.pg_logical_emit_message(true, 'ipc-mutex', '') IS NULL THEN NULL \
     ELSE pg_catalog.txid_current() END, CASE WHEN pg_catalog.current_setting('synchronous_commit') = 'off' \
     THEN pg_catalog.set_config('synchronous_commit', 'on', true) END";
/// Tells one start of one server from all others.
const SERVER: &str = "(EXTRACT(epoch FROM pg_catalog.pg_postmaster_start_time()) * 1000000)::bigint";

/// The statements for `count` tokens, one for each transaction. The third column of the last names the server.
pub fn tokens(count: usize) -> Vec<String> {
    let numbers = (1..count).map(|_| NUMBER.to_owned());
    numbers.chain([format!("{TOKEN}, {SERVER}")]).collect()
}

/// Takes a lock until the transaction ends. Tells whether all keys were free, the server's process, and the server.
pub fn try_in_transaction(mode: Mode, keys: Keys) -> String {
    let one = |key| format!("pg_catalog.pg_try_advisory_xact_lock{}({key})", suffix(mode));
    let all = Vec::from_iter(keys.iter().map(one)).join(" AND ");
    format!("SELECT ({all})::text, pg_catalog.pg_backend_pid(), {SERVER}")
}

/// Whether a writer waits for a lock in the server's queue.
pub fn has_waiting_writer(keys: Keys) -> String {
    let any = Vec::from_iter(keys.iter().map(is_about)).join(" OR ");
    format!(
        "SELECT (EXISTS (SELECT FROM pg_catalog.pg_locks l WHERE l.locktype = 'advisory' AND NOT l.granted \
         AND l.mode = 'ExclusiveLock' AND {DATABASE} AND ({any})))::text"
    )
}

fn suffix(mode: Mode) -> &'static str {
    match mode {
        Mode::Exclusive => "",
        Mode::Shared | Mode::Permits(_) => "_shared",
    }
}

/// What follows [`WAIT`] in a thief's statement, before the lock's locator.
/// `pg_stat_activity` and `pg_locks` are read at different moments, between which a session may go on to another lock.
const STEALS: &str = "to steal ";

/// The key of the lock that [`begin_anew`] holds while it runs.
const RESTART: (i32, i32) = (1_768_973_101, 1_970_632_053);

/// Waits for a lock in the server's queue. Must be executed by itself, outside of a transaction.
///
/// A statement that waits keeps a snapshot: CREATE INDEX CONCURRENTLY waits for it, and VACUUM removes nothing that is younger. So the
/// wait can be interrupted, by [`begin_anew`] or `lock_timeout`, and begins anew behind a commit, which drops the snapshot. The lock may
/// have been granted in the moment of the interruption, hence the look, which comes first if an interruption went by the net (`again`).
/// An interrupted reader stays out of the queue until [`begin_anew`] interrupts it once more, or has ended.
pub fn wait(mode: Mode, key: Key, steals: bool, again: bool, guard: &str) -> String {
    let suffix = suffix(mode);
    let (class, object, sub) = key.locator();
    let what = if steals {
        format!("{STEALS}({class},{object},{sub}) ")
    } else {
        String::new()
    };
    let look = format!(
        "IF EXISTS (SELECT FROM pg_catalog.pg_locks WHERE pid = pg_catalog.pg_backend_pid() AND locktype = 'advisory' \
         AND granted AND classid::bigint = {class} AND objid::bigint = {object} AND objsubid = {sub}) THEN PERFORM true{guard}; RETURN; END IF; "
    );
    let first = if again { &*look } else { "" };
    let interrupted = "EXCEPTION WHEN lock_not_available OR deadlock_detected OR query_canceled THEN";
    let aside = match mode {
        Mode::Exclusive => String::new(),
        Mode::Shared | Mode::Permits(_) => {
            format!("BEGIN PERFORM pg_catalog.pg_advisory_xact_lock_shared{RESTART:?}; {interrupted} END; COMMIT; ")
        }
    };
    format!(
        "{WAIT}{what}*/BEGIN {first}LOOP BEGIN PERFORM pg_catalog.pg_advisory_lock{suffix}({key}){guard}; RETURN; \
         {interrupted} {look}END; COMMIT; {aside}END LOOP; END$$"
    )
}

/// Since when a session waits: the server tells from version 14 on; before, the start of its transaction says the same.
fn waiting_since(version: i32) -> &'static str {
    if version >= 140_000 {
        "COALESCE(l.waitstart, a.xact_start)"
    } else {
        "a.xact_start"
    }
}

/// The waits of sessions like ours, of this and of other processes, in this database. `place` is the one in its queue that each should
/// have: thieves go first. Holders ask for this, and their signs of life wait behind it. So it reads no catalog, as `pg_stat_activity` does: whoever
/// has one locked would end the holds, be it VACUUM FULL that waits for the end of a pg_dump.
///
/// The planner expects one wait, and would join by comparing each wait with each row of the other side. So the session of each wait is fetched by its id.
fn waits(version: i32) -> String {
    let since = waiting_since(version);
    let steals = format!("pg_catalog.starts_with(a.query, '{WAIT}{STEALS}' || (l.classid, l.objid, l.objsubid)::text)");
    format!(
        "SELECT l.pid, l.classid, l.objid, l.objsubid, l.mode, l.virtualtransaction, {since} AS since, {steals} AS steals, pg_catalog.row_number() \
         OVER (PARTITION BY l.classid, l.objid, l.objsubid ORDER BY {steals} DESC, {since} NULLS LAST, l.pid) AS place \
         FROM pg_catalog.pg_locks l JOIN LATERAL pg_catalog.pg_stat_get_activity(l.pid) a ON a.pid = l.pid \
         WHERE l.locktype = 'advisory' AND NOT l.granted AND {DATABASE} AND pg_catalog.starts_with(a.query, '{WAIT}')"
    )
}

/// What is to be done about the waits of sessions like ours. Rows with `true` say which are to [begin anew](begin_anew): those of each lock
/// where a thief stands behind others; with a locator of zeros, all, because somebody waits for the snapshot of one, or it is older than `seconds`.
/// Rows with `false`, the locator and the process id of each thief that has only thieves before it: whoever holds the lock is to let go.
/// The process id is null while waits begin anew: those that have stepped aside must be back before anybody queues behind the thief.
/// One row with null has the number of waits in its last column.
pub fn look_around(version: i32, seconds: u64) -> String {
    let waits = waits(version);
    format!(
        "WITH w AS ({waits}), misplaced AS (SELECT classid, objid, objsubid FROM w GROUP BY classid, objid, objsubid \
         HAVING pg_catalog.min(since) FILTER (WHERE NOT steals) < pg_catalog.max(since) FILTER (WHERE steals)) \
         SELECT true, classid::bigint, objid::bigint, objsubid, 0 FROM misplaced \
         UNION ALL SELECT true, 0::bigint, 0::bigint, 0::smallint, 0 WHERE EXISTS (SELECT FROM w WHERE w.since < pg_catalog.clock_timestamp() - interval '{seconds} s' \
         OR EXISTS (SELECT FROM pg_catalog.pg_locks v WHERE v.locktype = 'virtualxid' AND NOT v.granted AND v.virtualxid = w.virtualtransaction)) \
         UNION ALL SELECT false, classid::bigint, objid::bigint, objsubid, CASE WHEN NOT EXISTS (SELECT FROM pg_catalog.pg_locks l \
         WHERE l.locktype = 'advisory' AND {DATABASE} AND (l.classid::bigint, l.objid::bigint) = {RESTART:?}) THEN pid END FROM w WHERE steals \
         AND (classid, objid, objsubid) NOT IN (SELECT * FROM misplaced) \
         UNION ALL SELECT NULL, 0::bigint, 0::bigint, 0::smallint, pg_catalog.count(*)::int FROM w"
    )
}

/// Has a row if a session may wait to steal. Unlike [`look_around`], it reads no locks and is quick to plan.
pub fn any_thief() -> String {
    format!(
        "WITH w AS (SELECT query FROM pg_catalog.pg_stat_get_activity(NULL::int)) \
         SELECT true FROM w WHERE pg_catalog.starts_with(query, '{WAIT}{STEALS}')"
    )
}

/// The length of a period of the server's clock, in milliseconds: no more than the pause between two ticks of a process.
const PERIOD: u32 = 250;

/// Takes the lock of the current period for this session's role. The answer is the milliseconds left of the period, and negative if another session has the lock.
/// The cost does not depend on the number of sessions or locks. The key is a negative one among the [`MARKERS`], which no release takes for a hold or a wait.
pub struct TakeTurn;

impl Prepared for TakeTurn {
    fn id(&self) -> [u8; 3] {
        [u8::MAX - 1, 0, 0]
    }

    fn select(&self) -> String {
        let now = "(pg_catalog.date_part('epoch', pg_catalog.statement_timestamp()) * 1000)::bigint";
        let key = format!("pg_catalog.hashtext(pg_catalog.concat(current_user, ' ', {now} / {PERIOD})) | (1 << 31)");
        let take = format!("pg_catalog.pg_try_advisory_lock({MARKERS}, {key})");
        format!("SELECT CASE WHEN {take} THEN 1 ELSE -1 END * ({PERIOD} - {now} % {PERIOD})")
    }
}

/// Releases the locks that [`TakeTurn`] has taken in this session, also in a statement that failed afterwards.
pub fn end_turns() -> String {
    format!(
        "SELECT pg_catalog.pg_advisory_unlock({MARKERS}, l.objid::int) FROM pg_catalog.pg_locks l \
         WHERE l.pid = pg_catalog.pg_backend_pid() AND l.locktype = 'advisory' \
         AND (l.classid::bigint, l.objsubid) = ({MARKERS}, 2) AND l.objid::int < 0"
    )
}

/// Has the waits that [`look_around`] names begin anew, in the order of their queues, so that they keep it: the next in a queue is disturbed when the one
/// before it waits again, or after two seconds. A lock that is released meanwhile may go to the wrong one, so this is done once: by one of the
/// processes that have found it necessary, if it still is. Waits that this role sees but may not cancel are left to their own role.
///
/// In turn 0 all readers step aside, and each comes back in its own turn. Otherwise the server would let them join the readers that hold the lock,
/// in the moment in which the writer before them is out of the queue. Only a session that is still in its wait is cancelled: a pooler may have
/// given it to another client since.
pub fn begin_anew(version: i32, seconds: u64) -> String {
    let (waits, look) = (waits(version), look_around(version, seconds));
    let is_restart = format!("(l.classid::bigint, l.objid::bigint) = {RESTART:?}");
    let its_turn = "ROWS FROM (pg_catalog.unnest(turn.pids), pg_catalog.unnest(turn.waits)) s(pid, wait)";
    format!(
        "DO $anew$DECLARE turn record; waiter int; cancelled int[]; needed text[]; BEGIN \
         IF NOT pg_catalog.pg_try_advisory_xact_lock{RESTART:?} THEN RETURN; END IF; \
         needed := ARRAY(SELECT (l.c, l.o, l.s)::text FROM ({look}) l(is_needed, c, o, s) WHERE is_needed); \
         IF pg_catalog.cardinality(needed) > 0 THEN \
         FOR turn IN SELECT t.number, pg_catalog.array_agg(w.pid) AS pids, pg_catalog.array_agg(w.virtualtransaction) AS waits \
         FROM ({waits}) w, LATERAL (SELECT w.place UNION SELECT 0 WHERE w.mode = 'ShareLock') t(number) \
         WHERE '(0,0,0)' = ANY (needed) OR (w.classid, w.objid, w.objsubid)::text = ANY (needed) GROUP BY t.number ORDER BY t.number LOOP \
         cancelled := ARRAY[]::int[]; \
         FOR waiter IN SELECT l.pid FROM {its_turn} JOIN pg_catalog.pg_locks l ON l.pid = s.pid \
         WHERE l.locktype = 'advisory' AND NOT l.granted AND (l.virtualtransaction = s.wait OR {is_restart}) LOOP \
         BEGIN PERFORM pg_catalog.pg_cancel_backend(waiter); cancelled := pg_catalog.array_append(cancelled, waiter); \
         EXCEPTION WHEN insufficient_privilege THEN END; END LOOP; \
         FOR look IN 1..400 LOOP \
         PERFORM pg_catalog.pg_sleep(0.005), pg_catalog.pg_stat_clear_snapshot(); \
         EXIT WHEN NOT EXISTS (SELECT FROM {its_turn} JOIN pg_catalog.pg_stat_activity a ON a.pid = s.pid \
         WHERE s.pid = ANY (cancelled) AND pg_catalog.starts_with(a.query, '{WAIT}') \
         AND NOT EXISTS (SELECT FROM pg_catalog.pg_locks l WHERE l.pid = s.pid AND l.locktype = 'advisory' \
         AND (l.classid::bigint, l.objsubid) <> ({MARKERS}, 2) AND (turn.number = 0 OR NOT {is_restart}) \
         AND (l.granted OR l.virtualtransaction <> s.wait))); \
         END LOOP; END LOOP; END IF; END$anew$"
    )
}

const DATABASE: &str = "l.database = (SELECT datid FROM pg_catalog.pg_stat_get_activity(pg_catalog.pg_backend_pid()))";

/// Who holds and who waits for `key`, or for every key. All columns are text, which both of the server's protocols deliver alike.
pub fn who(version: i32, key: Option<Key>) -> String {
    let waiting = waiting_since(version);
    let is_wanted = key.map_or_else(|| "true".to_owned(), is_about);
    format!(
        "SELECT l.pid::text, l.mode, l.granted::text, a.application_name, \
         CASE WHEN NOT l.granted THEN (EXTRACT(epoch FROM {waiting}) * 1000)::bigint::text END, \
         l.classid::text, l.objid::text, l.objsubid::text, \
         CASE WHEN l.granted THEN (EXTRACT(epoch FROM a.backend_start) * 1000)::bigint::text END \
         FROM pg_catalog.pg_locks l LEFT JOIN pg_catalog.pg_stat_activity a ON a.pid = l.pid \
         WHERE l.locktype = 'advisory' AND {DATABASE} AND {is_wanted} \
         ORDER BY l.granted DESC, {waiting} NULLS LAST, l.pid"
    )
}

/// Whether the row `l` of `pg_locks` belongs to `key`.
fn is_about(key: Key) -> String {
    format!("(l.classid::bigint, l.objid::bigint, l.objsubid) = {:?}", key.locator())
}
