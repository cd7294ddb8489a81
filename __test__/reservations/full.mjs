// A store that ended records have filled works again, for us and for the application.
import assert from "node:assert/strict"
import { execFile } from "node:child_process"
import { test } from "node:test"
import { promisify } from "node:util"
import { stateOf } from "../../lib/reservations/record.js"
import { LockManager, fresh } from "../support/manager/world.mjs"
import { waitFor } from "../support/waiting.mjs"
import { main } from "../support/world.mjs"
import { records } from "./sweeping.mjs"

/**
 * A store with little room.
 * @typedef {object} SmallStore
 * @property {string} url
 * @property {string} [recordsUrl] if the records have another URL than the locks
 * @property {() => Promise<unknown>} write a write of the application, which rejects while the store is full, and takes no room for good
 * @property {(perform: Function) => Promise<unknown>} [fill] in place of `fillWithEnded()`
 * @property {() => Promise<unknown>} [expire] ends the records of `fill()`
 */

/** The calls that a full store can refuse. They also run in a child process, so they use nothing of this module. */
const CALLS = {
    reservation: (locks, name) => locks.tryReserve(name, 1),
    interrupt: (locks, name) => locks.withLock(name, { interrupt: true }, () => {}),
    job: (locks, name) => locks.once(name, { every: 3_600_000 }, () => {}),
    lock: (locks, name) => locks.withLock(name, () => {}),
    try: (locks, name) => locks.tryLock(name).then((lock) => lock.release()),
    "many locks": async (locks, name) => {
        const held = []
        try {
            while (held.length < 2000)
                held.push(await locks.lock(`${name}:${held.length}`))
        }
        finally {
            await Promise.all(held.map((lock) => lock.release()))
        }
    }
}

/** A new manager makes one call, and shuts down. Gives the code of the refusal. */
async function visit (Manager, url, call, name) {
    const locks = new Manager(url), code = await call(locks, name).then(() => "works", (error) => error.code)
    await locks.shutdown()
    return code
}

async function visitInNewProcess (url, call) {
    const program = `(${visit})(require(${JSON.stringify(main)}).LockManager, process.argv[1], ${call}, "${fresh()}").then(console.log)`
    return (await promisify(execFile)(process.execPath, [ "-e", program, url ])).stdout.trim()
}

/** Stores records that end at once, until that is refused. No manager does so, because its writes would start sweeps. */
async function fillWithEnded (perform) {
    const store = async () => {
        for (let count = 0; count < 1000; count++)
            await perform({ id: fresh(), body: JSON.stringify({ owner: "a", ms: 1 }), life: 1 })
    }
    await assert.rejects(store, { condition: "no-room" })
}

/** A store may count time in whole seconds. */
async function haveEnded (perform) {
    const page = await perform({ cursor: null })
    return page.records.every((record) => record.id === "living" || !stateOf(record, page, 0).isLive)
}

/**
 * @param {string} title
 * @param {(t: import("node:test").TestContext) => Promise<SmallStore | undefined>} start gives undefined if this machine cannot have such a store
 * @param {Partial<Record<keyof typeof CALLS, string>>} refusals the calls that the full store refuses, with their codes. A new process makes the first
 */
export function recoversWhenFull (title, start, refusals) {
    test(`${title} that our records have filled works again after their end, whichever call it has refused`, async (t) => {
        const store = await start(t)
        if (store === undefined)
            return t.skip("cannot be set up here")
        const { url, recordsUrl = url, write, fill = fillWithEnded, expire } = store, { perform, ids } = await records(t, recordsUrl)
        const kinds = Object.keys(refusals), hasRoom = () => write().then(() => true, () => false)
        const isSwept = async () => (await ids()).length === 1 && await hasRoom()
        await perform({ id: "living", body: JSON.stringify({ owner: "Ada", ms: null }) })
        for (const kind of kinds) {
            const call = () => kind === kinds[0] ? visitInNewProcess(url, CALLS[kind]) : visit(LockManager, url, CALLS[kind], fresh())
            do
                await fill(perform)
            while (await hasRoom())
            if (expire === undefined)
                await waitFor(() => haveEnded(perform), { what: "the end of the records" })
            assert.equal(await call(), refusals[kind], kind)
            await expire?.()
            // In a table, a sweep fails if it shares an exchange with a refused write. Then the next refusal starts another.
            await waitFor(async () => await isSwept() || void await call(), { timeout: 240_000, every: 200, what: `room after the refused ${kind}` })
        }
        assert.equal(await visitInNewProcess(url, CALLS.interrupt), "works")
        assert.match((await perform({ id: "living" })).records[0].body, /Ada/)
    })
}

/**
 * Limits a PostgreSQL to ten reservations, and gives the application's write.
 * A trigger stands for the limit: on a full disk, a deletion would fail too, because it is an update.
 * @param {{ admin: object }} server has no reservations yet
 * @param {string} url of locks in its table
 */
export async function limitPostgres ({ admin }, url) {
    const locks = new LockManager(url)
    await locks.open().finally(() => locks.close())
    await admin.query(`CREATE TABLE ipc_mutex.orders (body text);
        CREATE FUNCTION ipc_mutex.quota () RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER AS $$ BEGIN
            IF NEW.body IS NOT NULL AND (SELECT count(body) FROM ipc_mutex.records WHERE key LIKE 'reservation/%') >= 10 THEN
                RAISE 'the limit is reached' USING ERRCODE = 'disk_full';
            END IF;
            RETURN NEW;
        END $$;
        CREATE TRIGGER quota BEFORE INSERT ON ipc_mutex.records FOR EACH ROW EXECUTE FUNCTION ipc_mutex.quota();
        CREATE TRIGGER quota BEFORE INSERT ON ipc_mutex.orders FOR EACH ROW EXECUTE FUNCTION ipc_mutex.quota()`)
    return () => admin.query("INSERT INTO ipc_mutex.orders VALUES ('a book')")
}
