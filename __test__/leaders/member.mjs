// A process, cluster worker or thread of a fleet. Arguments (JSON): { url, owner, file, skew }
import { once } from "node:events"
import { parentPort } from "node:worker_threads"
import { LockManager } from "../../index.mjs"
import { History } from "../support/history.mjs"

const { url, owner, file, skew } = JSON.parse(process.argv[2])
const locks = new LockManager(url), history = new History({ file })
const say = (kind, value) => parentPort ? parentPort.postMessage({ kind, value }) : process.send({ kind, value })
let finish

const actions = {
    once (time) {
        Date.now = () => time + skew
        return locks.once("report", { every: 60_000 }, () => owner)
    },
    lead: () => locks.lead("clock", async (term) => {
        history.ask("clock", owner)
        history.grant("clock", owner, { token: term.token })
        say("elected")
        await once(term.signal, "abort")
        say("aborted", term.signal.reason.code)
        await new Promise((resolve) => { finish = resolve })
        history.release("clock", owner)
        say("ended", locks.isHeld("clock"))
    }),
    finish: () => finish(),
    drain: () => locks.close({ drain: 600_000 })
}

const parent = parentPort ?? process
parent.on("message", async ({ action, argument }) => say(action, await actions[action](argument)))
await locks.open()
say("ready")
