// The history of overlapping carts, and its checker. All events are in one process, so their order is that of the list.
import assert from "node:assert/strict"

/**
 * Lets each customer reserve their cart at the same moment. Some click twice.
 * @param {Array<{ locks: object, owner: string, names: string[] }>} clicks
 * @returns {Promise<Array<{ owner: string, names: string[], cart: object | null }>>}
 */
export const clickAll = (clicks, ms) =>
    Promise.all(clicks.map(async ({ locks, owner, names }) => ({ owner, names, cart: await locks.tryReserve(names, ms, { owner }) })))

/**
 * Judges a round in which nobody has released. Each seat has one winner or is free, and the store has exactly the winners' seats, with their tokens.
 * @param {Awaited<ReturnType<typeof clickAll>>} results
 * @param {Map<string, { owner: string, token: bigint } | null>} stored by name, after the round
 */
export function checkRound (results, stored) {
    const won = new Map()
    for (const { owner, names, cart } of results.filter(({ cart }) => cart !== null))
        for (const name of names) {
            assert.equal(won.get(name)?.owner ?? owner, owner, `${name} has two winners`)
            won.set(name, { owner })
            assert.deepEqual([ stored.get(name)?.owner, stored.get(name)?.token ], [ owner, cart.tokens.get(name) ], `${owner} has lost ${name}`)
        }
    for (const [ name, found ] of stored)
        assert.ok(found === null || won.has(name), `a loser has kept ${name}`)
    assert.ok(won.size > 0, "nobody has won")
}

/**
 * Judges the holds of carts that come and go: those of one name never overlap, and their tokens grow.
 * @param {Array<{ what: "got" | "gives", owner: string, tokens: Map<string, bigint> }>} events
 */
export function checkHolds (events) {
    const seats = new Map()
    for (const { what, owner, tokens } of events)
        for (const [ name, token ] of tokens) {
            const before = seats.get(name)
            if (what === "got") {
                assert.equal(before?.owner, undefined, `${name} has two owners`)
                assert.ok(token > (before?.token ?? 0n), `the token of ${name} has not grown`)
            }
            seats.set(name, { owner: what === "got" ? owner : undefined, token })
        }
}
