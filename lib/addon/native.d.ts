// The addon's interface: generated.d.ts has the `#[napi]` functions, and this file adds the raw ones and those of Windows.
// Each function is documented where `src/binding/` defines it; `__test__/spm/addon.test.mjs` compares the names.
// Within a major version this interface only grows; see `PROTOCOL` in `src/binding/copies.rs`.

import type * as generated from "./generated.js"

declare namespace native {
    /** The result of `encodeRequest` in codes.js. */
    type RequestFlags = number
    /** The ticket of a granted request, minus the ticket of a queued one, or 0 for neither. */
    type Outcome = number
    /** 0 for no grant, the cookie of the caller's only grant, `[ owner, cookie, ticket, ... ]`, or a negative code of `TABLE`. */
    type Grants = number | number[]
    /** The thief's ticket (0: the table is full), then owner, handle, cookie and ticket of each hold of this thread that ended. */
    type Theft = number[]
    /** Granted tickets; minus a handle, followed by a ticket, for a stolen hold. */
    type MachineEvents = number[] | undefined
    /** Bytes to write to the express lane, a code of `LANE`, or undefined if the runtime has the call. */
    type LaneStep = string | number | undefined

    type Failure = generated.Failure
    type Target = generated.UrlTarget
    interface Opened { chunk: number, offset: number, handle: number }
    interface LockUrl { target: Target, url: string }
    /** An id between `before` and `after` makes the URL of a lock. */
    interface NamespaceUrl { target: Target, before: string, after: string }
    /** What a URL may be expected to name, and the result for each. */
    interface Roles {
        lock: LockUrl, namespace: NamespaceUrl, either: LockUrl | NamespaceUrl, "connection string": NamespaceUrl,
        "command lock": LockUrl, "command either": LockUrl | NamespaceUrl
    }
    interface Warnings { warnings: generated.UrlWarning[] }

    type Generated = typeof generated
    type UnixName = Extract<keyof Generated, `lockFile${string}` | `command${string}` | "dieOfSignal" | "exitNow" | "isWritable" | "startOver">
    type Unix = Pick<Generated, UnixName>

    interface Portable extends Omit<Generated, UnixName | "parseUrl">, Raw {
        /** The role decides which members of `ParsedUrl` the result has. */
        parseUrl<Role extends keyof Roles> (text: string, role: Role, escapesCaret: boolean, variables: string): Roles[Role] & Warnings | generated.InvalidUrl
    }

    /** The functions that run for each lock. They do not check their arguments. */
    interface Raw {
        keepAlive (env: number, isPending: boolean): void

        localOpen (owner: number, id: string, label: string | undefined, pid: number, thread: number): Opened | undefined
        localClose (owner: number, handle: number): Grants
        localRequest (handle: number, flags: RequestFlags, cookie: number): Outcome
        localSteal (owner: number, handle: number, cookie: number): Theft
        localRelease (owner: number, ticket: number): Grants
        localCancel (owner: number, ticket: number): Grants
        localToken (ticket: number): bigint | undefined
        localReleaseFast (owner: number, handle: number): Grants
        localPutFirst (ticket: number): void
        localHolds (handle: number): boolean
        localIsHeld (ticket: number): boolean
        localLossEpoch (): number
        localConvertName (place: number, handle: number): number

        clusterOpen: Raw["localOpen"]
        clusterClose: Raw["localClose"]
        clusterRequest: Raw["localRequest"]
        clusterSteal: Raw["localSteal"]
        clusterRelease: Raw["localRelease"]
        clusterCancel: Raw["localCancel"]
        clusterToken: Raw["localToken"]
        clusterIsCut (): boolean
        relaySend (from: number, to: number, text: string): boolean

        machineJoin (env: number, place: string, listener: () => void, isNode: boolean): number | Failure
        machineOpen (session: number, id: string, label?: string): number | Failure
        machineClose (session: number, handle: number): MachineEvents
        machineRequest (session: number, handle: number, flags: RequestFlags): Outcome | Failure
        machineFinish (session: number, ticket: number): MachineEvents | false | Failure
        machineReleaseFast (session: number, handle: number): MachineEvents | false | Failure
        machineHear (session: number, isRung: boolean): MachineEvents | Failure
        machineSteal (session: number, handle: number): [ ticket: number, events?: MachineEvents ] | Failure
        machineToken (session: number, ticket: number): bigint | undefined

        remoteRequest (env: number, call: number, mutex: number, flags: RequestFlags, line: number, id: string | undefined,
            maxHold: number, isAnnounced: boolean): LaneStep
        /** As `remoteRequest()`, for the try of a job. An addon before 2.8.0 lacks it. */
        remoteJobRequest (env: number, call: number, mutex: number, flags: RequestFlags, line: number, id: string | undefined,
            maxHold: number, isAnnounced: boolean): LaneStep
        remoteCancel (env: number, call: number, request: number): void
        remoteAnswered (env: number, call: number, request: number): void
        remoteRelease (env: number, request: number, line: number): LaneStep
        remoteLimit (env: number, request: number, length: number, call: number): void
        remoteBelieved (env: number, request: number): boolean
        remoteLossEpoch (env: number): number

        laneRoute (mutex: number, id?: string): number
        laneDeparting (line: number): string
        laneRead (env: number, line: number, bytes: Uint8Array, count: number, answers: Float64Array, tokens: BigUint64Array): number
    }

    /** `#[napi]` functions too, but generated.d.ts comes from a build for Unix. */
    interface Windows {
        shutdown (): void
        jobEnter (): number
        jobOthers (end: boolean): number
        jobLeave (): void
    }

    /** What JavaScript keeps on the addon's exports, which all copies of the package in a thread share. */
    interface Attached {
        /** Why `spm:` and `mpm:` are refused: an addon of another protocol was loaded first. */
        conflict?: string
        /** See lib/models/cluster/role.js. */
        offer?: (serve: () => void) => void
    }
}

declare const native: native.Portable & Partial<native.Unix & native.Windows> & native.Attached
export = native
