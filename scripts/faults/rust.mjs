// The planted faults of the crates. list.mjs describes an entry.
// One build has them all. So a change must keep the original behaviour unless `BROKEN` is true, which it is while its fault is tried.

/** A change of a Lua script of Redis, which the addon makes when it loads the script. The first entry changes nothing, but fails if `old` is gone. */
const inScript = (file, old, changed) => [
    [ `crates/redis/src/mutex/lua/${file}`, old, old ],
    [ "crates/redis/src/client/script.rs", "let digest =",
        `let text: &'static str = if BROKEN { text.replace(${JSON.stringify(old)}, ${JSON.stringify(changed)}).leak() } else { text };\nlet digest =` ]
]

/** Each of these puts back what a commit has fixed. */
export const OF_STORES = [
    {
        name: "redis: the write of a mark is repeated, and finds its own mark", // 52594dcf
        changes: [ [ "crates/redis/src/mark.rs", "_ => raise().await,", "_ if BROKEN => self.client.again_if_cut(raise).await,\n_ => raise().await," ] ],
        tests: [ [ "__test__/jobs/redis.test.mjs", "a cut takes one of the replies to the write of its mark" ] ]
    },
    {
        name: "redis: a grant outlasts the life of its waiter", // 910a1206
        changes: inScript("queue.lua", "math.min(tonumber(ttl), life)", "tonumber(ttl)"),
        tests: [ [ "__test__/redis/vanished-waiters.test.mjs", "ends with the life of its waiter" ] ]
    },
    {
        name: "postgres: a list of hosts accepts a fenced old primary", // ac54c129
        changes: [ [ "crates/postgres/src/client/fencing.rs", "|| login.has_several_hosts", "|| !BROKEN && login.has_several_hosts" ] ],
        tests: [ [ "__test__/pgsql/read-only.test.mjs", "a server is skipped whose configuration is read-only" ] ]
    },
    {
        name: "postgres: a promotion that no standby has grants a lock", // c3279d58
        changes: [ [ "crates/postgres/src/table/driver.rs", "        Durable::Own\n", "if BROKEN { Durable::All } else { Durable::Own }\n" ] ],
        tests: [ [ "__test__/table/failover.test.mjs", "a waiter that another process has promoted gets no" ] ]
    },
    {
        name: "mysql: an affected row counts as a write", // c3279d58
        changes: [ [ "crates/mysql/src/client/script.rs", "id > CONFLICT)", "(BROKEN || id > CONFLICT))" ] ],
        tests: [ [ "__test__/mysql/triggers.test.mjs", "a trigger that stamps each row turns no conflict into a grant" ] ]
    },
    {
        name: "mysql: a promotion that no replica has grants a lock", // a7af409b
        changes: [ [ "crates/mysql/src/table.rs", "fn durable(&self, key: &Key, version: &Version) -> Durable {",
            "fn durable(&self, key: &Key, version: &Version) -> Durable { if BROKEN { return Durable::All; }" ] ],
        tests: [ [ "__test__/mysql/semi-sync.test.mjs", "a waiter that another process has promoted gets no" ] ]
    },
    {
        name: "mongodb: a cleanup misses a swap that no majority has confirmed", // e8ca2be6
        changes: [ [ "crates/mongodb/src/collection.rs", "if !self.has_unconfirmed_swap.get() {", "if BROKEN || !self.has_unconfirmed_swap.get() {" ] ],
        tests: [ [ "__test__/mongodb/lag.test.mjs", "calls that have failed hold nothing once the secondary has caught up" ] ]
    },
    {
        name: "mongodb: a full disk fails reads", // 78a6b828
        changes: [ [ "crates/mongodb/src/barrier.rs", "failure.code == Some(OUT_OF_DISK_SPACE)", "!BROKEN && failure.code == Some(OUT_OF_DISK_SPACE)" ] ],
        tests: [ [ "__test__/mongodb/set-of-one.test.mjs", "reads go on with a full disk" ] ]
    },
    {
        name: "consul: the leader's limit on writes is an outage", // 045ed425
        changes: [ [ "crates/consul/src/client/fault.rs", "says(reply, \"rate limit exceeded\")", "!BROKEN && says(reply, \"rate limit exceeded\")" ] ],
        tests: [ [ "__test__/consul/refusals.test.mjs", "refused requests" ] ]
    },
    {
        name: "consul: a sweep removes a reservation as soon as the agent's clock has passed its end", // 8e9a9f91
        changes: [ [ "crates/consul/src/reservation.rs", "date(link)?.millis, TERMS)",
            "date(link)?.millis, if BROKEN { Terms { sweep_after: Some(0), ..TERMS } } else { TERMS })" ] ],
        tests: [ [ "__test__/reservations/consul.test.mjs", "a sweep removes a record ten minutes after its end" ] ]
    },
    {
        name: "etcd: the write of a mark is repeated, and finds its own mark", // 719a79f4
        changes: [ [ "crates/etcd/src/mark.rs", "} else if is_repeated {", "} else if is_repeated && !BROKEN {" ] ],
        tests: [ [ "__test__/jobs/etcd.test.mjs", "a cut takes one of the replies to the write of its mark" ] ]
    },
    {
        name: "etcd: a lock that is handed over has no time of its grant", // 661b5183
        changes: [ [ "crates/etcd/src/mutex/release.rs", "&keys::dated(&first.value)",
            "&if BROKEN { first.value.to_vec() } else { keys::dated(&first.value) }" ] ],
        tests: [ [ "__test__/etcd/formats.test.mjs", "values of other releases" ] ]
    },
    {
        name: "kubernetes: scattered refusals fill the window", // b8249b46
        changes: [ [ "crates/kubernetes/src/client/window.rs", "if !self.is_limited() {", "if !BROKEN && !self.is_limited() {" ] ],
        tests: [ [ "crates/kubernetes/src/client/window.rs", "a_refused_request_keeps_its_slot_only_in_a_limited_window" ] ]
    },
    {
        name: "kubernetes: answers from before an overload shrink the window", // 29a9de64
        changes: [ [ "crates/kubernetes/src/client/window.rs", "if self.is_in_overload {", "if BROKEN || self.is_in_overload {" ] ],
        tests: [ [ "crates/kubernetes/src/client/window.rs", "a_server_that_begins_to_refuse_everything_leaves_half_the_window" ] ]
    }
]

export const OF_LEASES = [
    {
        name: "no renewal",
        changes: [ [ "crates/runtime/src/renew.rs", "if self.under_way.len() >= AT_ONCE", "if BROKEN || self.under_way.len() >= AT_ONCE" ] ],
        tests: [ [ "crates/runtime/src/tests/leases.rs", "each_hold_lives_by_its_own_proof" ] ]
    },
    {
        name: "lease dated from the answer",
        changes: [ [ "crates/backend/src/request.rs", "self.limit.confirm(span,",
            "let sent = if BROKEN { ipc_mutex_core::clock::now() } else { sent };\nself.limit.confirm(span," ] ],
        tests: [ [ "crates/runtime/src/tests/leases.rs", "a_renewal_counts_from_its_sending" ] ]
    },
    {
        name: "release without owner check",
        changes: inScript("leave.lua", "and holder == owner then\n        call('DEL', MAIN)", "then\n        call('DEL', MAIN)"),
        tests: [ [ "__test__/redis/holds.test.mjs", "a release after an unnoticed loss leaves the next holder its lock" ] ]
    }
]

const TABLE = "crates/local/src/shared_table"

export const OF_THE_SHARED_TABLE = [
    {
        name: "release by the word does not look again",
        changes: [ [ `${TABLE}/words.rs`, "if self.memory.exchange(lock + PLACE_WORD, handle.0, 0)",
            "if !BROKEN && self.memory.exchange(lock + PLACE_WORD, handle.0, 0)" ] ],
        tests: [ [ `${TABLE}/tests/words.rs`, "whoever_dies_and_whatever_others_do_by_the_word" ] ]
    },
    {
        name: "an uncommitted grant is believed",
        changes: [ [ `${TABLE}/member.rs`, "table.memory.roll_back()", "(if BROKEN { Ok(()) } else { table.memory.roll_back() })" ] ],
        tests: [ [ `${TABLE}/tests/killed.rs`, "a_process_that_dies_at_any_step_leaves_a_table_that_works" ] ]
    },
    {
        name: "the successor is not woken",
        changes: [ [ `${TABLE}/table.rs`, "news.push(slot);", "if !BROKEN { news.push(slot); }" ] ],
        tests: [ [ `${TABLE}/tests.rs`, "the_same_calls_have_the_same_answers" ] ]
    }
]

const RECORDS = "crates/records/src", FLEET = `${RECORDS}/tests/fleet.rs`, DURABILITY = `${RECORDS}/tests/durability.rs`

export const OF_THE_RECORD_ENGINE = [
    {
        name: "a waiter gets its turn without claiming it",
        changes: [ [ `${RECORDS}/format.rs`, "turn: Some(CLAIMS.to_owned()),", "turn: (!BROKEN).then(|| CLAIMS.to_owned())," ] ],
        tests: [ [ FLEET, "the_first_living_waiter_enters" ], [ FLEET, "a_try_passes_over_a_killed_waiter" ], [ FLEET, "a_semaphore_keeps_half_of_its_pace" ] ]
    },
    {
        name: "a read that may not be durable grants a lock",
        changes: [ [ `${RECORDS}/claim.rs`, "if self.is_durable(own, durable)\n", "if (BROKEN || self.is_durable(own, durable))\n" ] ],
        tests: [ [ DURABILITY, "a_promoted_waiter_writes_once_more_only_where_reads_can_be_undone" ] ]
    },
    {
        name: "a failed swap vouches for another process's promotion",
        changes: [ [ `${RECORDS}/claim.rs`, "entry.at != at", "BROKEN || entry.at != at" ] ],
        tests: [ [ DURABILITY, "a_confirmation_that_never_arrives" ] ]
    },
    {
        name: "a process keeps its holds when its heartbeat is sealed",
        changes: [ [ `${RECORDS}/tickets.rs`, "self.obey_seal(&stored, reply.record.as_ref());",
            "if !BROKEN { self.obey_seal(&stored, reply.record.as_ref()); }" ] ],
        tests: [ [ FLEET, "a_seal_ends_the_holds_of_its_owner" ] ]
    },
    {
        name: "an observer relies on an old seal",
        changes: [ [ `${RECORDS}/peer.rs`, "fn forget_seal(&mut self) {", "fn forget_seal(&mut self) { if BROKEN { return; }" ] ],
        tests: [ [ FLEET, "a_seal_that_the_owner_has_not_seen" ], [ FLEET, "a_seal_that_the_owner_has_overwritten" ] ]
    },
    {
        name: "an observer believes a step of the server's clock",
        changes: [
            [ `${RECORDS}/server_clock.rs`, "if is_step {", "if is_step && !BROKEN {" ],
            [ `${RECORDS}/peer.rs`, "by_server.min(longest)", "(if BROKEN { by_server } else { by_server.min(longest) })" ]
        ],
        tests: [ [ FLEET, "a_standby_does_not_believe_a_step_of_the_clock" ] ]
    },
    {
        name: "a job does not wait for an overdue holder",
        changes: [ [ `${RECORDS}/lock.rs`, ".all(is_overdue)", ".all(|entry| is_overdue(entry) && !BROKEN)" ] ],
        tests: [ [ FLEET, "a_job_waits_for_an_overdue_holder" ] ]
    },
    {
        name: "a locked row stays in the exchanges of other names",
        changes: [ [ `${RECORDS}/locked_rows.rs`, "suspects.extend(keys.map(|key| (key, now)));",
            "if !BROKEN { suspects.extend(keys.map(|key| (key, now))); }" ] ],
        tests: [ [ FLEET, "a_locked_row_stops_no_other_name" ] ]
    },
    {
        name: "an idle process never rests",
        changes: [ [ `${RECORDS}/chores.rs`, "rest(&session, kept).await;",
            "if BROKEN { clock::sleep(next_purge.since(now)).await; } else { rest(&session, kept).await; }" ] ],
        tests: [ [ FLEET, "an_idle_process_is_silent" ] ]
    },
    {
        name: "a crowded record is written for every call",
        changes: [
            [ `${RECORDS}/waiting/crowd.rs`, "has_only_readers(&view.record).then_some(", "(!BROKEN && has_only_readers(&view.record)).then_some(" ],
            [ `${RECORDS}/waiting/crowd.rs`, "if demand.releases == 0 ||", "if BROKEN || demand.releases == 0 ||" ],
            [ `${RECORDS}/waiting/crowd.rs`, "record.held.len() + record.queue.len() >= CROWD", "!BROKEN && record.held.len() + record.queue.len() >= CROWD" ]
        ],
        tests: [ [ `${RECORDS}/tests/crowds.rs`, "a_backlog_for_fifty_permits" ] ]
    }
]
