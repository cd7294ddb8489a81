// A box office whose carts get all their seats or none. Any instance can extend or cancel a cart.
//
//     npm install express@5
//     node main.mjs redis://localhost
//     curl -X PUT --json '[ "A1", "A2" ]' localhost:3000/carts/ada       # 201, or 409 if a seat is taken
//     curl -X PATCH --json '[ "A1", "A2" ]' localhost:3000/carts/ada     # more time to pay, or 410 if a seat is lost
//     curl localhost:3000/seats
//     curl -X DELETE --json '[ "A1", "A2" ]' localhost:3000/carts/ada
import express from "express"
import { LockManager, MutexError } from "ipc-mutex"
import { onShutdown, serverCloser } from "ipc-mutex/shutdown"
import { createServer } from "node:http"

const SEATS = [ "A1", "A2", "A3", "A4", "A5", "A6" ], TO_CHOOSE = 10 * 60_000, TO_PAY = 20 * 60_000
const locks = new LockManager(process.argv[2] ?? "redis://localhost", { prefix: "seat:" })
const app = express()

// A real service takes the owner from its session, because whoever knows an owner can release its seats.
app.route("/carts/:owner")
    .all(express.json(), ({ body }, response, next) => {
        if (Array.isArray(body) && body.length > 0 && body.length <= SEATS.length && body.every((seat) => SEATS.includes(seat)))
            return next()
        response.status(400).json({ error: "give a list of seats" })
    })
    .put(async ({ body, params: { owner } }, response) => {
        const cart = await locks.tryReserve(body, TO_CHOOSE, { owner })
        response.status(cart ? 201 : 409).json({ expires: cart?.expires })
    })
    .patch(async ({ body, params: { owner } }, response) => {
        const cart = await locks.reservation(body, { owner })
        try {
            await cart?.extend(TO_PAY)
            response.sendStatus(cart ? 204 : 410)
        }
        catch (error) {
            if (!(error instanceof MutexError && error.code === "ERR_LOCK_LOST"))
                throw error
            response.sendStatus(410)
        }
    })
    // Name by name, because a cart that has lost a seat is not found as a whole.
    .delete(async ({ body, params: { owner } }, response) => {
        await Promise.all(body.map(async (seat) => (await locks.reservation(seat, { owner }))?.release()))
        response.sendStatus(204)
    })

app.get("/seats", async (_request, response) => {
    const found = await Promise.all(SEATS.map((seat) => locks.reservation(seat)))
    response.json({ free: SEATS.filter((_, at) => found[at] === null) })
})

const server = createServer(app), closeServer = serverCloser(server)
onShutdown(async () => {
    console.log("stopping")
    await closeServer()
    await locks.shutdown()
})
server.listen(Number(process.env.PORT ?? 3000), "127.0.0.1", () => console.log(`listening on port ${server.address().port}`))
