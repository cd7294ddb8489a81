// Compiled, never run: the typings of ipc-mutex/shutdown and ipc-mutex/prometheus fit the real servers and the real prom-client.
import { LockManager } from "ipc-mutex"
import { measureLocks } from "ipc-mutex/prometheus"
import { allServersCloser, onShutdown, serverCloser } from "ipc-mutex/shutdown"
import * as http from "node:http"
import * as https from "node:https"
import client, * as namespace from "prom-client"

const locks = new LockManager("spm:")

export const stops: Array<() => void> = [
    measureLocks(client),
    measureLocks(namespace, { locks, registry: new client.Registry(), leaders: [ "a" ] as const, schedules: [ "b" ], jobs: { c: 60 } }),
    measureLocks(client, { registry: new client.Registry<client.OpenMetricsContentType>() })
]
// @ts-expect-error: the client comes first
measureLocks({ locks })

export const closers: Array<() => Promise<void>> = [ serverCloser(http.createServer()), serverCloser(https.createServer()), allServersCloser() ]
onShutdown(() => locks.shutdown(), { timeout: 1000 })
// @ts-expect-error: a promise is no function
onShutdown(locks.shutdown())
