// node:test runs `after` hooks in the order of their registration: a server would end before its clients, and they would wait for it in vain.

const stacks = new WeakMap()

/** Calls `end` when test `t` is over, before those that were named earlier. */
export function atEnd (t, end) {
    if (!stacks.has(t)) {
        stacks.set(t, [])
        t.after(() => unwind(stacks.get(t)))
    }
    stacks.get(t).push(end)
}

async function unwind (stack) {
    try {
        await stack.pop()()
    }
    finally {
        if (stack.length > 0)
            await unwind(stack)
    }
}
