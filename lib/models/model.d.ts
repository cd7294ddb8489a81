import type { FastHold } from "../core/fast-hold.js"
import type { Hold } from "../core/hold.js"
import type { Request } from "../core/request.js"

/** Reads the record of a reservation or a run, or swaps it if `expect` or `body` is given. crates/core/src/reservation.rs says what each field promises. */
export interface RecordSwap { id: string, expect?: StoredRecord["version"], body?: string, life?: number }
/** With a cursor, lists records. */
export type RecordOperation = RecordSwap | { cursor: string | null }
export interface StoredRecord { id: string, version: { number: number, tag: string | null }, writtenAt: number, body: string }
export interface RecordAnswer { swapped: boolean, records: StoredRecord[], next: string | null, now: number, resolution: number, sweepAfter: number | null }

/** Connects a session with the coordinator of its lock. A model passes calls and answers; requests and holds keep their own states. */
export interface Model {
    /** May resolve to another model, which is open and replaces this one. */
    open (): Promise<Model | void>
    /**
     * Opens at once, because `other`, a model of the same class, is open at the same coordinator. Requests may follow in the same step.
     * A model that `opensAtOnce` (traits.js) needs no `other`. On a server, `id` replaces that of the session.
     */
    openWith (other?: object, id?: string): void
    /** Releases `holds` as well. Returns nothing if there is nothing to wait for. */
    close (holds: Hold[]): Promise<void> | undefined

    /** Calls `request.granted()`, `busy()` or `failed()`, now or later. */
    ask (request: Request): void
    /** Withdraws a request. Returns a promise unless the coordinator forgets the request at once; it is true if the request waited behind this process's hold. */
    cancel (request: Request, isClosing: boolean): Promise<unknown> | void
    /** Rejects with ERR_CLOSED the waiting calls that have no `Request`. */
    withdrawBare? (): void
    /** Returns `DONE` of hold.js if the lock is free at once. Rejects with ERR_LOCK_LOST if the hold was lost. */
    release (hold: Hold): Promise<void>

    /** Starts the limit that the hold's request has announced. For a coordinator that enforces limits; so is `extend()`. */
    startLimit? (hold: Hold, length: number): void
    /** Resolves when the hold ends `length` milliseconds after this call, or never. */
    extend? (hold: Hold, length: number | undefined): Promise<unknown>

    /** Ends the hold if it is lost, even if the notice has not reached this thread. */
    verify (hold: Pick<Hold, "key">): void
    /** While this number stays the same, `verify()` would end no hold that it has passed before, of any lock at this coordinator. May end holds. */
    lossEpoch (): number

    /** A model with `survey()` also takes the `id` of another lock. */
    query (id?: string): Promise<object>
    /**
     * As `query()`, but may leave out all waiters except one of this process. It may never settle after `close()`, and on a server it keeps no process alive.
     * The addon of 2.1.0 has no function for this, and reads all waiters. The models of a test server that 2.1.0 has made lack the method.
     */
    queryInBackground? (): Promise<object>
    /** As `query()`, as a step of a query about a job. It does not count as a use of the connections, which would refuse room to the next such query. */
    queryForJob? (): Promise<object>
    /** Lists all locks of the coordinator. `ids` are those in use here, for a server that knows locks only by number. */
    queryAll (ids: string[]): Promise<Array<[ id: string, seen: object ]>>

    /** Stores the larger of `period` and the mark of any lock at this coordinator, atomically. Resolves to the previous mark, or 0. */
    raiseMark (id: string, period: number): Promise<number>
    /** As `raiseMark()`. Before it settles, a coordinator that can tell the write's fate later adds a receipt to `receipts`. */
    claimMark? (id: string, period: number, receipts: string[]): Promise<number>
    /** Whether a write with one of the `receipts` has set the mark, and nobody else has tried to write it since. */
    ownsMark? (id: string, receipts: string[]): Promise<boolean>
    /** Gives a full server back the connections that only serve schedules. Undefined with an addon before 2.8.0. */
    makeRoom? (): Promise<unknown> | undefined
    /** As `makeRoom()`, unless a model of any thread with that URL has called `noteOnce()`, or has lately queried locks. Whether a connection was closed; never with an addon before 2.9.0. */
    makeRoomForQuery? (): Promise<boolean>
    /** Keeps the connections from `makeRoomForQuery()` until this model closes. */
    noteOnce? (): void
    /** Reads a mark where `raiseMark(id, 0)` would announce the try of a job. Undefined with an addon before 2.3.0. */
    readMark? (id: string): Promise<number> | undefined
    /** The marks of all locks, in no order. Undefined with an addon before 2.3.0. */
    listMarks? (): Promise<ListedMark[]> | undefined
    /** One scan for the ids that begin with one of the `prefixes`. Gives undefined on a store with an index, and with an addon before 2.5.0. */
    survey? (prefixes: string[], readsMarks: boolean): Promise<[ ListedMark[], Record<"locks" | "runs" | "reservations", string[]> ] | undefined>
    /** Removes the mark of any lock at this coordinator. */
    clearMark (id: string): Promise<void>

    /** Reads, swaps or lists the records of reservations at this coordinator. */
    reservations (operation: RecordOperation): Promise<RecordAnswer>
    /** The same for the records of runs. Undefined with an addon before 2.4.0. */
    runs? (operation: RecordOperation): Promise<RecordAnswer> | undefined

    readonly fastHold?: FastHold
}

export interface ListedMark {
    id: string
    /** Whether `id` is only a digest of the lock's id. */
    isDigest: boolean
    /** `null` for a foreign value, and 0 for a mark that was cleared. */
    period: number | null
}

/** A model whose lock has a word in shared memory: a plain `acquire()` and its `release()` need no `Request` and no `Hold`. */
export interface WordModel extends Model {
    readonly fastHold: FastHold
    /** Begins the fast hold if the lock has no holder and no waiter. */
    take (): boolean
    /** Takes the word for a handle, if the lock has no holder and no waiter. */
    takeHold? (fenced: boolean): Hold | undefined
    /** Ends the fast hold. */
    free (): Promise<void>
    /** Waits for this object's own hold, if that is why `take()` failed. */
    join? (): Promise<void> | undefined
}

type Implements<Interface, Class extends Interface> = Class

/** Makes the compiler check each model against its interface. */
export type Models = [
    Implements<WordModel, import("./process/spm.js").SpmModel>,
    Implements<WordModel, import("./machine/lpm.js").LpmModel>,
    Implements<Model, import("./cluster/model.js").MpmModel>,
    Implements<Model, import("./server/rpm.js").RpmModel>
]
