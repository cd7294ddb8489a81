// The planted faults of lib/. list.mjs describes an entry.

/** Faults in the rules of each feature. `npm test` must catch these. */
export const OF_FEATURES = [
    {
        name: "a mark does not cover its own period",
        changes: [ [ "lib/periods/period.js", "return mark >= period", "return mark > period" ] ],
        tests: [ [ "__test__/leaders/calls.test.mjs", "once() reports a loss, and does not repeat the job that succeeded" ] ]
    },
    {
        name: "a job that has returned early at its signal has succeeded",
        changes: [ [ "lib/jobs/job.js", "this.#hasSucceeded = !isCut", "this.#hasSucceeded = true" ] ],
        tests: [ [ "__test__/jobs/recording.test.mjs", "without retry, such a function has failed too" ] ]
    },
    {
        name: "a job with retry owns its period before it has run",
        changes: [ [ "lib/jobs/job.js", "this.#ownsPeriod = !this.#options.retry", "this.#ownsPeriod = true" ] ],
        tests: [ [ "__test__/testing/fake-timers.test.mjs", "once() with retry that loses its lock before the start" ] ]
    },
    {
        name: "a leader's pause stays long after a long term",
        changes: [ [ "lib/leaders/candidate.js", "if (clock.now() - begun > LONGEST_PAUSE)", "if (false)" ] ],
        tests: [ [ "__test__/testing/fake-timers.test.mjs", "starts anew after a long term" ] ]
    },
    {
        name: "a term does not follow the signal of its hold",
        changes: [ [ "lib/leaders/candidate.js", "[ hold.signal, this.#stop.signal ]", "[ this.#stop.signal ]" ] ],
        tests: [ [ "__test__/testing/fake-timers.test.mjs", "a listener of term.signal hears of" ] ]
    },
    {
        name: "the names of a set are not sorted",
        changes: [ [ "lib/calls/sets/order.js", ".sort((one, other) => one < other ? -1 : 1)", "" ] ],
        tests: [ [ "__test__/testing/fake-timers.test.mjs", "a set waits with the names that sort before the busy one" ] ]
    },
    {
        name: "a partial result is shared",
        changes: [ [ "lib/calls/coalescing.js", "given.signal?.aborted || runner.lock?.signal.aborted ? undefined : outcome", "outcome" ] ],
        tests: [ [ "__test__/manager/spm.test.mjs", "what a function returns after its caller's signal has aborted stays with that caller" ] ]
    },
    {
        name: "a hold does not leave its former limit",
        changes: [ [ "lib/core/hold-limit.js", "hold.limit?.leave()\n                hold.limit = this", "hold.limit = this" ] ],
        tests: [ [ "__test__/manager/crossed-extension.test.mjs", "a loss that crosses extend(" ] ]
    },
    {
        name: "extend() of a reservation ignores the token",
        changes: [ [ "lib/reservations/rules.js", "state?.isLive && state.token === token;", "state?.isLive;" ] ],
        tests: [ [ "__test__/reservations/redis.test.mjs", "a handle neither frees nor extends a successor" ] ]
    },
    {
        name: "a change of a reservation does not shorten `expires` at once",
        changes: [ [ "lib/reservations/reservation.js", "this.#shortenTo(requested.moment)", "" ] ],
        tests: [ [ "__test__/reservations/redis.test.mjs", "extend() moves the end both ways" ] ]
    },
    {
        name: "a job is due under a mark far ahead",
        changes: [ [ "lib/schedules/rules/next.js", "oldest <= now && !isAhead(state.mark, now)", "oldest <= now" ] ],
        tests: [ [ "__test__/schedules/rules/next.test.mjs", "runs nothing under a mark far ahead" ] ]
    },
    {
        name: "a nested writer enters beside a nested reader",
        changes: [ [ "lib/calls/reentrancy/turnstile.js", "first.isShared && turn.isShared", "first.isShared" ] ],
        tests: [ [ "__test__/manager/spm.test.mjs", "an exclusive sibling and a shared one take turns" ] ]
    },
    {
        name: "a waiter that gets the lock before its next poll misses an interrupt",
        changes: [ [ "lib/calls/interrupts/index.js", "await step(async (turn) => watcher.saw(id, await readToken(turn)))", ";" ] ],
        tests: [ [ "__test__/manager/spm.test.mjs", "a waiter that gets the lock before its next poll does not run" ] ]
    }
]

/** Faults in the way of a call, in the models and in the manager. */
export const OF_CALLS = [
    {
        name: "requests of one signal are withdrawn one by one, the first first",
        changes: [
            [ "lib/core/aborts.js", "this.withdrawAll?.([ ...this.#requests ], reason)",
                "for (const one of this.#requests)\n                this.withdrawAll([ one ], reason)" ]
        ],
        tests: [ [ "__test__/conformance/spm.test.mjs", "calls of one signal are all withdrawn" ] ]
    },
    {
        name: "requests are cancelled in the order in which they were asked",
        changes: [ [ "lib/core/request.js", "withdrawn.reverse()", "withdrawn" ] ],
        tests: [ [ "__test__/model/transitions.test.mjs", "requests are withdrawn together, the last first" ] ]
    },
    {
        name: "a request that is over can be withdrawn again",
        changes: [ [ "lib/core/request.js", "if (this.#state !== ASKED)\n            return false\n        this.#state = state", "this.#state = state" ] ],
        tests: [ [ "__test__/model/transitions.test.mjs", "a request is answered or withdrawn once" ] ]
    },
    {
        name: "a call does not look whether its hold has ended",
        changes: [ [ "lib/core/request.js", "this.session.check(this.hold)", "" ] ],
        tests: [ [ "__test__/conformance/spm.test.mjs", "a call and close() in one step" ] ]
    },
    {
        name: "withLock() does not look before it starts its function",
        changes: [ [ "lib/core/with-lock.js", "    check(handle)\n", "\n" ] ],
        tests: [ [ "__test__/model/calls.test.mjs", "the walk of seed" ] ]
    },
    {
        name: "what acquire() got is in the books later",
        changes: [
            [ "lib/core/request.js", "session.unreleased.push(this.hold)",
                "queueMicrotask(() => queueMicrotask(() => queueMicrotask(() => session.unreleased.push(this.hold))))" ]
        ],
        tests: [ [ "__test__/conformance/spm.test.mjs", "release() in a listener of acquire" ] ]
    },
    {
        name: "a session outlives close()",
        changes: [
            [ "lib/mutex.js", "session = new Session(", "session = this.#session ?? new Session(" ],
            [ "lib/mutex.js", "this.#session = undefined\n        try", "try" ]
        ],
        tests: [ [ "__test__/conformance/spm.test.mjs", "a call and close() in one step" ] ]
    },
    {
        name: "close() forgets what is held",
        changes: [ [ "lib/core/session.js", "of holds)\n                hold.close(error)", "of holds);" ] ],
        tests: [ [ "__test__/conformance/spm.test.mjs", "close ends handles" ] ]
    },
    {
        name: "listeners are told at once",
        changes: [ [ "lib/host/notify.js", "told.push(of, call, first, second)\n    schedule()", "call(first, second)" ] ],
        tests: [ [ "__test__/model/calls.test.mjs", "the walk of seed" ] ]
    },
    {
        name: "what a listener throws stops the rest",
        changes: [
            [ "lib/host/notify.js", "first, second)\n    }\n    catch (error) {\n        uncaught(error)\n    }", "first, second)\n    }\n    finally {}" ]
        ],
        tests: [ [ "__test__/conformance/spm.test.mjs", "what listeners throw is uncaught" ] ]
    },
    {
        name: "everybody is told in the context of whoever came first",
        changes: [ [ "lib/host/notify.js", "if (of?.context === undefined)", "if (true)" ] ],
        tests: [ [ "__test__/conformance/spm.test.mjs", "each is told in the context of its own request" ] ]
    },
    {
        name: "a bound store is not there at the end of the span",
        changes: [ [ "lib/diagnostics/trace.js", "ACQUIRE.start.runStores(", "((_, call) => (ACQUIRE.start.publish(message), call()))(" ] ],
        tests: [ [ "__test__/conformance/spm.test.mjs", "stores that are bound to the start of a span" ] ]
    },
    {
        name: "the span of a hold does not end with close()",
        changes: [
            [ "lib/core/session.js", "trace.ended(hold, state === CLOSED ? undefined : reason)",
                "if (state !== CLOSED)\n            trace.ended(hold, reason)" ]
        ],
        tests: [ [ "__test__/conformance/spm.test.mjs", "the span of a hold ends with its release" ] ]
    },
    {
        name: "a hold ends twice",
        changes: [ [ "lib/core/hold.js", "if (this.#state !== HELD)\n            return false\n        this.#state", "this.#state" ] ],
        tests: [ [ "__test__/model/transitions.test.mjs", "a hold ends once" ] ]
    },
    {
        name: "a second release of a handle is one",
        changes: [ [ "lib/core/hold.js", "if (this.#releasing !== undefined)\n            return this.#releasing\n", "" ] ],
        tests: [ [ "__test__/model/transitions.test.mjs", "a release that is called again" ] ]
    },
    {
        name: "lock.signal does not know what happened before it was read",
        changes: [ [ "lib/core/hold.js", "const { reason } = this", "const reason = undefined" ] ],
        tests: [ [ "__test__/conformance/spm.test.mjs", "lock.signal tells of close()" ] ]
    },
    {
        name: "lock.signal does not look at the clock of the lease",
        changes: [ [ "lib/models/server/rpm.js", "if (native.remoteBelieved(port.attach(), hold.key))", "if (true)" ] ],
        tests: [ [ "__test__/model/remote-calls.test.mjs", "random steps let nobody in beside another" ] ]
    },
    {
        name: "a loss goes before the grant",
        changes: [
            [ "lib/core/session.js", "notify.later(hold, () => {\n            debug(\"%s: %s (%s)%s\"",
                "(event === \"lost\" ? (_hold, call) => call() : notify.later)(hold, () => {\n            debug(\"%s: %s (%s)%s\"" ]
        ],
        tests: [ [ "__test__/model/remote-calls.test.mjs", "random steps let nobody in beside another" ] ]
    },
    {
        name: "a cut-off worker believes in what it has, and lock.signal does not see the cut",
        changes: [ [ "lib/models/machine/lpm.js", "        this.hear()\n", "" ] ],
        tests: [ [ "__test__/mpm/cut-off.test.mjs", "hears of a grant when it has been cut off" ] ]
    },
    {
        name: "lock.signal does not see that the primary has died",
        changes: [ [ "lib/models/machine/machine.js", " && native.clusterIsCut()", " && false" ] ],
        tests: [ [ "__test__/mpm/cut-off.test.mjs", "a worker that computes sees" ] ]
    },
    {
        name: "a withdrawal of spm: that crosses a grant does not give it back",
        changes: [ [ "lib/models/process/spm.js", "answer === GRANTED_ALREADY ? native.localRelease(this.env, request.ticket) : answer", "answer" ] ],
        tests: [ [ "__test__/spm/threads.test.mjs", "a call that is withdrawn before it hears of its grant" ] ]
    },
    {
        name: "the hold of a withdrawn request stays",
        changes: [ [ "lib/models/server/rpm.js", "if (!isClosing)\n            return port.call", "if (isClosing)\n            return port.call" ] ],
        tests: [ [ "__test__/model/remote-calls.test.mjs", "random steps let nobody in beside another" ] ]
    },
    {
        name: "release() means whatever the object waits for",
        changes: [ [ "lib/core/request.js", "&& this.#step === step", "" ] ],
        tests: [ [ "__test__/conformance/spm.test.mjs", "a release too many" ] ]
    },
    {
        name: "release() behind acquire() knows nothing of it",
        changes: [ [ "lib/core/request.js", "&& this.#step === step", "&& false" ] ],
        tests: [ [ "__test__/conformance/spm.test.mjs", "release() in the same step as acquire()" ] ]
    },
    {
        name: "the line of bare calls is not told of close()",
        changes: [ [ "lib/core/session.js", "this.end()\n        this.model.fastHold?.promote()", "this.end()" ] ],
        tests: [ [ "__test__/spm/line.test.mjs", "close()" ] ]
    },
    {
        name: "the line of a stolen hold goes to the end of the queue",
        changes: [ [ "lib/models/process/spm.js", "native.localPutFirst(ticket)", "void ticket" ] ],
        tests: [ [ "__test__/spm/line.test.mjs", "waiters of the holder's own object" ] ]
    },
    {
        name: "the line of bare calls is not told of a theft",
        changes: [ [ "lib/models/process/bare.js", "session.model.fastHold.verify()", "" ] ],
        tests: [ [ "__test__/manager/workers.test.mjs", "an acquire() that waited without options or listeners rejects" ] ]
    },
    {
        name: "what was stolen unheard is still held when the lock is taken anew",
        changes: [
            [ "lib/models/process/spm.js", "this.fastHold.isTaken || this.session.hasHolds ? this.#takeAnew() : this.fastHold.begin()",
                "this.fastHold.begin()" ]
        ],
        tests: [ [ "__test__/manager/workers.test.mjs", "a mutex that has not heard of a theft yet acquires again" ] ]
    },
    {
        name: "what was stolen unheard is still held when a reader is let in",
        changes: [ [ "lib/core/request.js", "this.session.model.fastHold?.verify()", "" ] ],
        tests: [ [ "__test__/manager/workers.test.mjs", "a mutex that has not heard of a theft yet reads" ] ]
    },
    {
        name: "a manager closes a name that is used again",
        changes: [ [ "lib/connection/session-pool.js", "if (session.isIdle)", "if (true)" ] ],
        tests: [ [ "__test__/manager/corners.test.mjs", "a name that is in use again is not closed" ] ]
    },
    {
        name: "manager: a call overtakes those that waited for the opening",
        changes: [ [ "lib/connection/connection.js", " && !this.#earlyCalls?.hasCalls ?", " ?" ] ],
        tests: [ [ "__test__/manager/opening.test.mjs", "a tracing subscriber's call stays behind" ] ]
    },
    {
        name: "manager: the wait for the opening does not count against a timeout",
        changes: [ [ "lib/connection/connection.js", "given = withDeadline(given, clock)", "" ] ],
        tests: [ [ "__test__/testing/fake-timers.test.mjs", "a first call has waited for the opening" ] ]
    },
    {
        name: "manager: close() leaves the early calls waiting",
        changes: [ [ "lib/connection/connection.js", "this.#earlyCalls?.fail(this.#setup.shutdown.error())", "" ] ],
        tests: [ [ "__test__/manager/startup.test.mjs", "close() does not leave a call waiting" ] ]
    },
    {
        name: "manager: the early calls do not learn that the opening has failed",
        changes: [ [ "lib/connection/connection.js", "earlyCalls.failed(error)", "" ] ],
        tests: [ [ "__test__/manager/startup.test.mjs", "a call without a timeout fails with the first attempt" ] ]
    },
    {
        name: "manager: shutdown() does not wait for the early calls",
        changes: [ [ "lib/connection/shutdown.js", "work.during(() => earlyCallsGone)", ";" ] ],
        tests: [ [ "__test__/manager/startup.test.mjs", "shutdown() lets such a call finish" ] ]
    },
    {
        name: "manager: shutdown() does not wait for holds",
        changes: [ [ "lib/connection/shutdown.js", "work.addSession(session)\n        this.#deadline", ";\n        this.#deadline" ] ],
        tests: [ [ "__test__/testing/fake-timers.test.mjs", "shutdown() serves further calls while a hold from before it lasts" ] ]
    },
    {
        name: "manager: shutdown() does not wait for what an earlier call gets later",
        changes: [ [ "lib/connection/connection.js", "if (state === \"finishing\")", "if (false)" ] ],
        tests: [ [ "__test__/testing/fake-timers.test.mjs", "shutdown() serves further calls while a first call" ] ]
    },
    {
        name: "manager: close() leaves the leaders running",
        changes: [ [ "lib/connection/shutdown.js", "this.#leaders?.abort(this.#errors.managerClosed())", "" ] ],
        tests: [ [ "__test__/leaders/calls.test.mjs", "close() ends its pause" ] ]
    },
    {
        name: "manager: a semaphore uses the session of the lock with its name",
        changes: [ [ "lib/connection/sessions.js", "if (permits !== undefined)", "if (false)" ] ],
        tests: [ [ "__test__/manager/semaphore.test.mjs", "a semaphore is free beside the lock with its name" ] ]
    },
    {
        name: "manager: close() forgets the semaphores",
        changes: [ [ "lib/connection/sessions.js", "?? {}), this.#semaphores ]", "?? {}) ]" ] ],
        tests: [ [ "__test__/manager/semaphore.test.mjs", "a semaphore is free beside the lock with its name" ] ]
    },
    {
        name: "manager: a new listener hears nothing of names in use",
        changes: [ [ "lib/connection/sessions.js", "session.observe()", ";" ] ],
        tests: [ [ "__test__/manager/listeners.test.mjs", "a first listener hears of a lock" ] ]
    },
    {
        name: "manager: maxPending admits one call more",
        changes: [ [ "lib/connection/sessions.js", "waiting >= maxPending", "waiting > maxPending" ] ],
        tests: [ [ "__test__/manager/spm.test.mjs", "maxPending limits the calls that wait for a name" ] ]
    },
    {
        name: "manager: maxPending refuses tries and thieves",
        changes: [ [ "lib/connection/sessions.js", " && kind === \"LOCK\" && !given.steal)", ")" ] ],
        tests: [ [ "__test__/manager/spm.test.mjs", "steal is no call that waits" ] ]
    },
    {
        name: "manager: maxPending does not count the calls for one of a name's two keys",
        changes: [ [ "lib/connection/sessions.js", " + forParts", "" ] ],
        tests: [ [ "__test__/pgsql/keys.test.mjs", "with both, maxPending counts" ] ]
    },
    {
        name: "once() runs its job although another call has raised the mark",
        changes: [
            [ "lib/jobs/job.js", "await attempts.repeat(() => this.#markStart(lock))", "await attempts.repeat(() => this.#markStart(lock)).then(() => true)" ]
        ],
        tests: [ [ "__test__/jobs/redis.test.mjs", "a job does not start if its write finds the period marked" ] ]
    },
    {
        name: "release() forgets the older hold that was stolen",
        changes: [ [ "lib/mutex.js", " && !this.#session.hasUnreleased", "" ] ],
        tests: [ [ "__test__/manager/spm.test.mjs", "the release() of a flow that was stolen from" ] ]
    },
    {
        name: "detection does not know servers apart",
        changes: [ [ "lib/calls/deadlock/index.js", "urls.has(each.url)", "[ ...urls ].some((url) => url.split(\":\")[1] === each.url.split(\":\")[1])" ] ],
        tests: [ [ "__test__/conformance/spm.test.mjs", "one id at two coordinators" ] ]
    },
    {
        name: "detection remembers a hold that has ended",
        changes: [ [ "lib/calls/deadlock/calls.js", "this.isAsked = this.isHeld = false", "this.isAsked = false" ] ],
        tests: [ [ "__test__/conformance/spm.test.mjs", "a hold is forgotten in every way" ] ]
    },
    {
        name: "detection judges calls that nobody waits for",
        changes: [
            [ "lib/calls/deadlock/awaited.js", "waits = false\n", "waits = true\n" ],
            [ "lib/calls/deadlock/awaited.js", "this.waits = this.#dependent", "this.waits = true || this.#dependent" ]
        ],
        tests: [ [ "__test__/conformance/spm.test.mjs", "a call that nobody waits for is not judged" ] ]
    },
    {
        name: "detection counts timers as the holder",
        changes: [ [ "lib/calls/deadlock/awaited.js", "owner.resources > 0", "false" ] ],
        tests: [ [ "__test__/conformance/spm.test.mjs", "is not judged while it has a timer" ] ]
    },
    {
        name: "NODE_DEBUG looks for deadlocks",
        changes: [ [ "lib/mutex.js", "detectDeadlocks ? require", "detectDeadlocks || debug.enabled ? require" ] ],
        tests: [ [ "__test__/spm/surroundings.test.mjs", "with NODE_DEBUG a program does what it does without" ] ]
    },
    {
        name: "signals are known by their class",
        changes: [ [ "lib/input/values.js", "const isSignal = (value) => ", "const isSignal = (value) => value instanceof AbortSignal && " ] ],
        tests: [ [ "__test__/conformance/spm.test.mjs", "a signal is known by its shape" ] ]
    },
    {
        name: "a listener of the signal can keep the event from us",
        changes: [ [ "lib/core/aborts.js", "events.addAbortListener(signal,", "signal.addEventListener(\"abort\"," ] ],
        tests: [ [ "__test__/conformance/spm.test.mjs", "a listener of the signal that keeps the event" ] ]
    },
    {
        name: "timers may be faked",
        changes: [ [ "lib/host/timing.js", "now, setImmediate, setTimeout }",
            "now, setImmediate, setTimeout: (...args) => globalThis.setTimeout(...args) }" ] ],
        tests: [ [ "__test__/spm/surroundings.test.mjs", "timers that stand still" ] ]
    },
    {
        name: "no fence",
        changes: [ [ "lib/core/hold.js", "this.token   = token\n", "this.token   = token === undefined ? undefined : 1n\n" ] ],
        tests: [ [ "__test__/conformance/spm.test.mjs", "tokens grow from grant to grant" ] ]
    },
    {
        name: "lost wake-up",
        changes: [ [ "lib/models/server/rpm.js", "if (request.granted(request.key, token))",
            "if ((Asking.grants = (Asking.grants ?? 0) + 1) % 20 !== 0 && request.granted(request.key, token))" ] ],
        tests: [ [ "__test__/model/remote-calls.test.mjs", "random steps let nobody in beside another" ] ]
    },
    {
        name: "lost wake-up between threads",
        changes: [
            [ "lib/models/process/spm.js", "port.onLocalGrant(grant)",
                "let wakeUps = 0\nport.onLocalGrant((...told) => wakeUps++ % 10 === 0 ? undefined : grant(...told))" ]
        ],
        tests: [ [ "__test__/spm/threads.test.mjs", "a thread that ends while" ] ]
    },
    {
        name: "close without withdrawal",
        changes: [ [ "lib/models/server/rpm.js", "await port.call((number) => native.remoteClose(port.attach(), number, this.mutex))", "await undefined" ] ],
        tests: [ [ "__test__/redis/holds.test.mjs", "close() frees the lock although another mutex" ] ]
    },
    {
        name: "a worker that was cut off does not know",
        changes: [ [ "lib/models/machine/machine.js", "    refused.set(place, why)\n", "    return\n" ] ],
        tests: [ [ "__test__/mpm/cut-off.test.mjs", "hears of a grant when it has been cut off" ] ]
    },
    {
        name: "a late release ends the next reservation",
        changes: [ [ "lib/reservations/rules.js", "state?.token === own.token;", "state !== undefined;" ] ],
        tests: [ [ "__test__/reservations/redis.test.mjs", "a handle neither frees nor extends a successor" ] ]
    },
    {
        name: "a reservation outlasts its length",
        changes: [ [ "lib/reservations/record.js", "end = writtenAt + ms + resolution", "end = writtenAt + 2 * ms + resolution" ] ],
        tests: [ [ "__test__/reservations/local.test.mjs", "a test server ends a reservation by a fake" ] ]
    }
]
