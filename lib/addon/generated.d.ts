// Generated from src/binding/ by `node scripts/declarations.mjs`. Do not edit.

/** The parts of a `MutexError`. */
export interface Failure {
    code: string
    message: string
    cause?: string
    condition?: string
}

export interface InvalidUrl {
    error: Failure
    /** The component or parameter whose value is invalid. */
    part?: string
    /** What is wrong, without a mention of the URL or of `part`. */
    reason?: string
}

export interface LaneAddress {
    host: string
    port: number
}

export interface LaneConnection {
    /** The connection's number. */
    line: number
    /** What to write first, as latin1 text. */
    greeting: string
}

/** A URL for the same server, under which the same names are other locks. */
export interface OtherUrl {
    /** Describes this kind of lock in a message, in words that continue "the lock is held". */
    place: string
    /** For people: without secrets. */
    shown: string
    /** The URL with which a command queries these locks. */
    url: string
}

/** A lock has `url`. A namespace has `before` and `after`: an id between them makes the URL of a lock. */
export interface ParsedUrl {
    target: UrlTarget
    warnings: Array<UrlWarning>
    url?: string
    before?: string
    after?: string
}

export interface Places {
    first: number
    places: ArrayBuffer
    buckets: ArrayBuffer
    tokens: ArrayBuffer
}

export interface Stamps {
    stamps: ArrayBuffer
    lastToken: ArrayBuffer
}

/** What a URL names. The optional members are those of a server; times are in milliseconds. */
export interface UrlTarget {
    model: 'spm' | 'mpm' | 'lpm' | 'rpm'
    /** A placeholder if the URL is a manager's. */
    id: string
    /** The kind of server, for messages only. */
    serverName?: string
    ttl?: number
    connectTimeout?: number
    /** The environment variables that `remoteOpen` needs. */
    variables?: Array<string>
    /** Whether the path has a database before the id. */
    hasDatabase?: boolean
    /** Whether the server knows locks only by numbers: it cannot list names, and two names may be one lock. */
    hashesNames?: boolean
    /** Whether the URL says `lock_key=both`. */
    hasTwoKeys?: boolean
    /** Whether a new primary may withhold grants for a grace period. */
    hasGrace?: boolean
    /** Whether polling burdens the server. */
    hasCostlyReads?: boolean
    /** How many locks the process can hold at a time. */
    maxHolds?: number
    usesTls?: boolean
    /** Whether `remoteOpen` needs the name servers of Node.js among its variables. */
    needsNameServers?: boolean
    /** Whether the user, password or token looks like a variable that was not expanded. */
    hasVariableInLogin?: boolean
    /** The table of locks, if the URL names a schema that seems to separate its locks from others, but does not. */
    sharedTable?: string
}

export interface UrlWarning {
    code: string
    message: string
}

/** Returns the number of this environment, or 0 if it cannot have an inbox. `listener` receives its events. */
export declare function attach(listener: (kind: number, number: number, ...details: unknown[]) => void, thread: number, host?: string | undefined | null): number

/** Records the descriptor of this process's channel to its primary, for `clusterIsCut`. -1: there is none; -2: it is closed. */
export declare function clusterChannel(descriptor: number): void

/** As `localClearMark`, for the table that a primary keeps for its workers. */
export declare function clusterClearMark(id: string): number

/** Frees everything of the owner. Returns grants. */
export declare function clusterGone(owner: number): number | number[]

/** Returns a new owner, served by this environment. */
export declare function clusterOwner(env: number): number

/** As `localRaiseMark`, for the table that a primary keeps for its workers. */
export declare function clusterRaiseMark(id: string, period: number): number

/** Sets the process's role unless `role` is 0, and returns the role. */
export declare function clusterRole(role: number): number

/** As `localSnapshot`, in the table of `mpm:`. */
export declare function clusterSnapshot(id: string): string

/** As `localSnapshots`, in the table of `mpm:`. */
export declare function clusterSnapshots(): string

/** All groups, as `{ GROUP: { NAME: number } }`. */
export declare function codes(): Record<string, Record<string, number>>

/** Lets a stopped command go on, with the terminal if it is to have it. */
export declare function commandContinue(): void

/** 1 if a process of the command's group still runs and has a handler for SIGTSTP, otherwise 0. */
export declare function commandHandlesStop(): number

/** Copies this process's arguments for `commandStart`, before a new `process.title` overwrites them. */
export declare function commandKeepArguments(): void

/** What is left of the command does not end with this process any more. */
export declare function commandLeave(): void

/**
 * Sends a signal to the command's group and, if everybody is meant or the command itself has ended, to all that has left the group.
 * Returns whether it has ended.
 */
export declare function commandSignal(signal: number, everybody: boolean): boolean

/**
 * Starts a command, its words separated by NUL. `handOver`: it gets the terminal at once if that is ours, else when it asks for it.
 * `ignored` is a set of signals as bits. `grace` is how long it may take to end when this process is killed, in milliseconds.
 * Returns the descriptor of the pipe, or a negative error number.
 */
export declare function commandStart(words: string, token: string, handOver: boolean, ignored: number, descriptors: Int32Array, grace: number): number

/**
 * The command was stopped by that signal, which had been forwarded or not. Where that was meant for the whole job, this process stops
 * as well, and the call returns when it is continued. Returns whether the command is to be continued.
 */
export declare function commandStopped(signal: number, forwarded: boolean): boolean

/**
 * The signal by which the terminal, or a SIGTSTP that was forwarded, has stopped what the command has started, but not the command;
 * otherwise 0.
 */
export declare function commandStuck(forwarded: boolean): number

/** What is wrong with a pattern, if anything. */
export declare function cronFault(pattern: string): string | undefined

/** The first planned time after `instant`, or with `backwards` the last one at or before it. `offsetAt` gives the zone's offset from UTC. */
export declare function cronSearch(pattern: string, instant: number, backwards: boolean, offsetAt: (arg: number) => number): number | undefined

/** Acts as if the thread had ended; its listener may be forgotten. It may attach again, as another environment. */
export declare function detach(env: number): void

/** Ends this process, or all of its group, as if it had never listened to that signal. Returns if that is not possible. */
export declare function dieOfSignal(signal: number, wholeGroup: boolean): void

/**
 * Ends this process without what Node.js does at its end: it would set the terminal back to what it was at the beginning, under
 * the hands of whoever has it now.
 */
export declare function exitNow(code: number): never

/**
 * The file of the copy that was loaded into this process before this one; undefined if this is the first, and where
 * the operating system does not tell.
 */
export declare function firstCopy(): string | undefined

/** The SHA-256 of `text` in UTF-8, as lower-case hexadecimal digits. */
export declare function hexDigest(text: string): string

/** Whether this is the thread that the operating system started the process with. False where it does not tell. */
export declare function isFirstThread(): boolean

/** Whether a write of a few lines would return at once. What is no descriptor is said to be writable, too. */
export declare function isWritable(descriptor: number): boolean

/** Where a route leads; undefined if it has ended. */
export declare function laneAddress(lane: number, route: number): LaneAddress | undefined

/** Reports that a connection is closed. */
export declare function laneClosed(line: number): void

/** Registers a new connection of a route; undefined if the route has ended. */
export declare function laneConnected(env: number, lane: number, route: number): LaneConnection | undefined

/** The lane of the open mutex's server; 0 if it has none. */
export declare function laneOf(mutex: number): number

/** Removes the mark. Returns the previous mark, or 0. */
export declare function localClearMark(id: string): number

/**
 * As `localSnapshot`, but the only waiter shown is the first of process `pid`. With the `pid` 0, it shows only the first holder.
 * `of_cluster` chooses the table of `mpm:`.
 */
export declare function localHolders(id: string, pid: number, ofCluster: boolean): string

/** What the handle's owner needs to take locks by name; undefined where there can be no view of that. */
export declare function localPlaces(handle: number): Places | undefined

/** Stores the larger of `period` and the mark. Returns the previous mark, or 0. */
export declare function localRaiseMark(id: string, period: number): number

/** Performs an operation on the reservations of `spm:`, or on those that a primary keeps for its workers. Returns the answer. */
export declare function localReservations(call: string, ofCluster: boolean): string

/** As `localReservations`, for the records of runs. */
export declare function localRuns(call: string, ofCluster: boolean): string

/** The holders and waiters of a lock, as the text that `lib/addon/snapshot.js` reads. */
export declare function localSnapshot(id: string): string

/** As `localSnapshot`, for all locks. */
export declare function localSnapshots(): string

/** The stamps of a chunk. Undefined wherever `localWords` is. */
export declare function localStamps(chunk: number): Stamps | undefined

/** The number of `localLossEpoch` in shared memory. Undefined wherever `localWords` is. */
export declare function localThefts(): ArrayBuffer | undefined

/** The words of a chunk. Undefined where the runtime allows no memory that is not its own; then JavaScript asks the table each time. */
export declare function localWords(chunk: number): ArrayBuffer | undefined

/** Removes an abandoned folder, unless it is another's by now. Returns whether that could be done. */
export declare function lockFileClear(path: string, modified: number): boolean

/** Whether a living process keeps the folder, or that cannot be told. */
export declare function lockFileIsKept(path: string): boolean

/** Keeps a folder fresh; `update` and `stale` are in milliseconds. The number receives `LOST` if the folder is somebody else's. */
export declare function lockFileKeep(env: number, number: number, path: string, update: number, stale: number): undefined | Failure

/** Stops keeping a folder. Returns whether it was still kept. */
export declare function lockFileLeave(env: number, number: number): boolean

/**
 * `calls` is a JSON array of `{ number, id, period }`; a period of null clears the mark. Each number later receives the previous mark,
 * in decimal. Returns true if the batch has started.
 */
export declare function machineChangeMarks(session: number, calls: string): boolean | Failure

/** Ends all that the threads of a process have in the table of `machinePrivate`. */
export declare function machineEvict(pid: number): void

/** As `machineSnapshot`, but the only waiter shown is the first of this process. Without `with_waiter`, it shows only the first holder. */
export declare function machineHolders(session: number, handle: number, withWaiter: boolean): string | Failure

/** Whether a living process holds the lock by a request. */
export declare function machineIsTaken(session: number, handle: number): boolean | Failure

/** Ends all that the thread has in the session's table. */
export declare function machineLeave(session: number): void

/** As `machineChangeMarks`, for calls with only a `number`, which later receives the marks of the folder as JSON. */
export declare function machineListMarks(session: number, calls: string): boolean | Failure

/** The words that show whether `machineHear` has anything to tell; undefined wherever `machineWords` is. See `lib/models/machine/news-flag.js`. */
export declare function machineNewsFlag(session: number): ArrayBuffer | undefined

/** Where the session's table is. */
export declare function machinePath(session: number): string | undefined

/** The folder of the table that this process shares with those that it tells; undefined if it has none, now and later. */
export declare function machinePrivate(): string | undefined

/** As `machineChangeMarks`, for operations on reservations, each with a `number` that later receives its answer. */
export declare function machineReservations(session: number, calls: string): boolean | Failure

/** As `machineReservations`, for the records of runs. */
export declare function machineRuns(session: number, calls: string): boolean | Failure

/** Where the words say whose requests are served, and what they say there as long as this thread's are. See `lib/models/machine/word.js`. */
export declare function machineSign(session: number): Array<number> | undefined

/** The holders and waiters of a lock, as the text that `lib/addon/snapshot.js` reads. */
export declare function machineSnapshot(session: number, handle: number): string | Failure

/** As `machineSnapshot`, for all locks of the table. */
export declare function machineSnapshots(session: number): string | Failure

/** The words of the locks; undefined where there can be no view of them. */
export declare function machineWords(session: number): ArrayBuffer | undefined

/** The other kinds of lock at the server of the lock `url`, which the user wrote as `given`. */
export declare function otherUrls(url: string, given: string): Array<OtherUrl>

/** Reads a URL that is expected to name `role`. `variables` has the values of those that `urlVariables` lists. */
export declare function parseUrl(text: string, role: 'lock' | 'namespace' | 'either' | 'command lock' | 'command either' | 'connection string', variables: string): ParsedUrl | InvalidUrl

/** See `PROTOCOL` in `src/binding/copies.rs`. */
export declare function protocol(): number

/** A version 4 UUID of two [`random_word`]s. The generator of Node.js repeats itself in processes that were restored from one memory image. */
export declare function randomUuid(): string

/** Returns the name by which a URL refers to this certificate or key. */
export declare function registerPem(text: string): string

/** From now on this environment relays; all others receive the text. */
export declare function relayServe(env: number, text: string): void

/** As `remoteRaiseMark`. Before `call` is answered, `receipt` receives the write's receipt, if the store gives one. */
export declare function remoteClaimMark(env: number, call: number, mutex: number, id: string, period: number, receipt: number): void

/** Removes the mark, and then answers `call`. */
export declare function remoteClearMark(env: number, call: number, mutex: number, id: string): void

/** Closes the mutex, and then answers `call`. */
export declare function remoteClose(env: number, call: number, mutex: number): void

/** Answers a question for credentials; `failure` says why there are none. */
export declare function remoteCredentials(question: number, user?: string | undefined | null, password?: string | undefined | null, failure?: string | undefined | null): void

/** Begins or ends a time in which this thread's calls to servers are kept back, so that they leave together. */
export declare function remoteGather(isOn: boolean): void

/** `call` receives for how many milliseconds a grace period still withholds the mutex's lock, or any lock of its server, in decimal. */
export declare function remoteGraceLeft(env: number, call: number, mutex: number, ofAnyLock: boolean): void

/** The mutex's holds are lost unless the next call comes within `limit` milliseconds. */
export declare function remoteHeartbeat(mutex: number, limit: number): void

/** As `remoteQuery`, but perhaps only one holder. `with_waiters` shows all holders, the waiters at the server, and the first inside this process. */
export declare function remoteHolders(env: number, call: number, mutex: number, id: string, withWaiters: boolean): void

/**
 * `call` receives all locks of the mutex's server. `ids` are some that the server may not know, with spaces between them.
 * If there are `prefixes`, the ids that begin with none of them may be missing.
 */
export declare function remoteList(env: number, call: number, mutex: number, ids: string, prefixes: Array<string>): void

/** `call` receives the marks of all locks, as JSON. If there are `prefixes`, the ids that begin with none of them may be missing. */
export declare function remoteListMarks(env: number, call: number, mutex: number, prefixes: Array<string>): void

/** Why a hold was lost that `remoteBelieved` has denied, if the runtime says so within 100 ms. The inbox still delivers the loss. */
export declare function remoteLoss(env: number, request: number): Failure | null

/** For a server that is at its limit of connections: closes the connections that only serve schedules. */
export declare function remoteMakeRoom(env: number, call: number, mutex: number): void

/** As `remoteMakeRoom`, unless an open mutex of that server has called `remoteNoteOnce`. `call` receives "1" if a connection was closed. */
export declare function remoteMakeRoomForQuery(env: number, call: number, mutex: number): void

/** Tells that the mutex's manager calls `once()`. */
export declare function remoteNoteOnce(mutex: number): void

/**
 * Returns the mutex's number; `call` is answered when it is open. `provider`, if it is not 0, receives questions for credentials.
 * `variables` has the values of those that the URL's target lists. A client that `only_looks` creates no table.
 */
export declare function remoteOpen(env: number, call: number, url: string, label: string | undefined | null, provider: number, variables: string, onlyLooks?: boolean | undefined | null): number

/** As `remoteOpen`, for a client that takes no locks, and keeps only the runs of advisory locks. */
export declare function remoteOpenRecords(env: number, call: number, url: string, provider: number, variables: string): number

/**
 * For each of the ids, which are separated by spaces, the key by which a call for several names orders that lock.
 * Undefined if the URL's server knows locks by their ids.
 */
export declare function remoteOrderKeys(url: string, ids: string): bigint[] | undefined

/** `call` receives "1" if a write with one of these receipts has set the mark, and nobody else has tried to write it since; else "0". */
export declare function remoteOwnsMark(env: number, call: number, mutex: number, id: string, receipts: Array<string>): void

/** `call` receives the holders and waiters of the mutex's own lock, or of the lock `id`. */
export declare function remoteQuery(env: number, call: number, mutex: number, id?: string | undefined | null): void

/** Stores the larger of `period` and the mark. `call` receives the previous mark, in decimal. */
export declare function remoteRaiseMark(env: number, call: number, mutex: number, id: string, period: number): void

/**
 * `call` receives the mark, in decimal.
 * `needed_for` is for how many milliseconds a job of this process depends on the mark.
 */
export declare function remoteReadMark(env: number, call: number, mutex: number, id: string, neededFor?: number | undefined | null): void

/** `calls` is a JSON array of operations on the reservations of the mutex's server, each with a `number` that later receives its answer. */
export declare function remoteReservations(env: number, mutex: number, calls: string): void

/** Takes the CA certificates of Node.js, if they are given. Returns whether they are still needed, because the system has none. */
export declare function remoteRoots(pem?: string | undefined | null): boolean

/** As `remoteReservations`, for the records of runs. */
export declare function remoteRuns(env: number, mutex: number, calls: string): void

/**
 * `call` receives the JSON `[marks, { locks, runs, reservations }]` of the ids with one of the `prefixes`.
 * It receives nothing from a store whose listings use an index.
 */
export declare function remoteSurvey(env: number, call: number, mutex: number, prefixes: Array<string>, readsMarks: boolean): void

/**
 * Replaces this process. `start` is Node.js, its options and the script, `words` the script's arguments, each separated by NUL.
 * Returns if that is not possible.
 */
export declare function startOver(start: string, words: string, descriptors: Int32Array): void

/** The SQL for the table that the lock at `url` needs, if any. `variables` has the values of the environment variables that the URL's target lists. */
export declare function tableSchema(url: string, variables: string): string | null

/** The names of the environment variables that `parseUrl` needs. */
export declare function urlVariables(text: string, role: 'lock' | 'namespace' | 'either' | 'command lock' | 'command either' | 'connection string'): Array<string>
