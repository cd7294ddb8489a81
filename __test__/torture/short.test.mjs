// The short torture of each target but Sentinel, Redis Cluster, MongoDB and Kubernetes.
// runs alone
import { describe } from "node:test"
import { testBriefly } from "./brief.mjs"

/** Targets that run one after the other, so that two at a time are at work. */
const LANES = [ [ "consul", "redis", "pgbouncer", "table", "spm" ], [ "etcd", "pgsql", "mysql", "mpm", "lpm" ] ]

describe("clients under faults", { concurrency: true }, () => {
    for (const [ number, lane ] of LANES.entries())
        describe(`lane ${number + 1}`, { concurrency: 1 }, () => lane.forEach((target) => testBriefly(target)))
})
