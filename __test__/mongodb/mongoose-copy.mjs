// One copy of a web service that gives the same URL to mongoose and to a manager. See mongoose.test.mjs.
import { once } from "node:events"
import express from "express"
import mongoose from "mongoose"
import { LockManager } from "../../index.mjs"

const { MONGODB_URI } = process.env
await mongoose.connect(MONGODB_URI, { serverSelectionTimeoutMS: 240_000, autoCreate: false, autoIndex: false })
// With these limits, no machine is too slow.
const locks = new LockManager(`${MONGODB_URI}&ttl=600&connect_timeout=120`)
const Counter = mongoose.model("Counter", { _id: String, value: Number })
const Report = mongoose.model("Report", { day: String })

const app = express()

app.post("/count", async (request, response) => {
    response.json(await locks.withLock("counter", async () => {
        const counter = await Counter.findById("orders")
        if (request.query.pause !== undefined) {
            process.send("paused")
            await once(process, "message")
        }
        counter.value++
        await counter.save()
        return counter.value
    }))
})

app.post("/report/:day", async ({ params: { day } }, response) => {
    const job = locks.once("report", { at: new Date(day) }, () => Report.create({ day }))
    process.send("due")
    response.json((await job).ran)
})

app.post("/waiting", async (_, response) => {
    response.json((await locks.query()).pending.map(({ pid }) => pid))
})

const server = app.listen(0, "127.0.0.1", () => process.send({ name: "listening", port: server.address().port }))

process.once("SIGTERM", async () => {
    server.close()
    process.send("closing")
    await once(server, "close")
    await locks.shutdown()
    await mongoose.disconnect()
    process.disconnect()
})
