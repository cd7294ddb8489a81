// A cluster primary without this package, that answers its worker itself: mostly as it should, sometimes with nonsense.
//   node lying-primary.mjs [<seed>]
import cluster from "node:cluster"
import { randomness } from "../model/reference.mjs"
import frames from "../../lib/models/cluster/frames.js"

const { ASK, ANSWER, VERSION, decode, encode, isFenced } = frames

const SPELL = 500
const draw = randomness(Number(process.argv[2] ?? 1))

const NONSENSE = [ 0, 1, 2, 3, 13, 255, 2 ** 31, 2 ** 32 - 1, 2 ** 53, "x", "", null, "-1", "1e9", {}, { toString: 1 }, [ 7 ] ]

/** By kind of question: its length, and the answer. */
const ANSWERS = {
    [ASK.HELLO]:   [ 2, () => [ ANSWER.WELCOME, VERSION, 0 ] ],
    [ASK.OPEN]:    [ 5, (mutex) => [ ANSWER.OPENED, mutex ] ],
    [ASK.REQUEST]: [ 4, (_, request) => isFenced(request) ? [ ANSWER.FENCED, request, "7" ] : [ ANSWER.GRANTED, request ] ],
    [ASK.CANCEL]:  [ 2, (request) => [ ANSWER.WITHDRAWN, request ] ],
    [ASK.RELEASE]: [ 2, (request) => [ ANSWER.RELEASED, request ] ],
    [ASK.QUERY]:   [ 3, (call) => [ ANSWER.SNAPSHOT, call, "{\"held\":[],\"pending\":[]}" ] ],
    [ASK.CLOSE]:   [ 3, (call) => [ ANSWER.CLOSED, call ] ]
}

async function work () {
    const { Mutex } = await import("../../index.mjs")
    process.send("ready")
    const ended = {}, calls = []
    const call = (promise) => {
        calls.push(promise.then(() => "done", (error) => error.code ?? error.stack).then((how) => { ended[how] = (ended[how] ?? 0) + 1 }))
        return Promise.race([ promise.catch(() => {}), new Promise((resolve) => setTimeout(resolve, 20)) ])
    }
    while (process.connected) {
        const mutex = new Mutex("mpm:lock")
        mutex.on("error", () => {})
        await call(mutex.open())
        for (let round = 0; round < 5; round++) {
            const lock = await call(mutex.lock({ timeout: 10, shared: round % 2 === 0 }))
            await call(mutex.query())
            if (lock !== undefined)
                await call(lock.release())
            await call(mutex.tryAcquire())
        }
        await call(mutex.close())
        await new Promise(setImmediate)
    }
    await Promise.all(calls)
    console.log(JSON.stringify(ended))
}

if (cluster.isPrimary) {
    const worker = cluster.fork()
    worker.process.on("internalMessage", (message) => {
        if (!message.cmd.startsWith("NODE_IPC_MUTEX"))
            return
        const [ client, ...words ] = decode(message)
        const frame = []
        for (let at = 0; at < words.length;) {
            const [ length, answer ] = ANSWERS[words[at]] ?? [ words.length, () => [] ]
            frame.push(...answer(...words.slice(at + 1, at += length)))
        }
        // Who is not welcomed says nothing more.
        while (words[0] !== ASK.HELLO && draw(10) === 0)
            frame[draw(frame.length + 1)] = draw(2) === 0 ? draw(15) : NONSENSE[draw(NONSENSE.length)]
        if (worker.isConnected())
            worker.process.send(encode(client, frame), () => {})
    })
    worker.once("message", () => setTimeout(() => worker.disconnect(), SPELL))
    worker.on("exit", (code, signal) => { process.exitCode = code ?? signal })
}
else
    work()
