// @ts-check
"use strict"

const { isDeepStrictEqual } = require("node:util")
const { LockManager } = require("../../../index.js")
const { ADVICE, requireAgreement } = require("./agreement.js")
const { isObject, wrongType } = require("./arguments.js")
const { Binding, MANAGER, campaignsOf } = require("./decorators.js")
const { LaterHooks } = require("./later-hooks.js")
const { SLOW_STOP } = require("./running.js")

/** The token of the provider that shuts down after the modules that are not global: before the global ones, but last of all on NestJS 10. */
const BARRIER = Symbol("LocksModule: barrier")

/** In milliseconds. After a minute of waiting, any call counts as a loop. */
const REST_OF_MINUTE = 60_000 - SLOW_STOP
/** The milliseconds in which the end of a call reaches the wait for it. */
const SETTLING = 250
/** The milliseconds after which the manual's application exits. */
const EXIT_DEADLINE = 25_000

/**
 * Early hooks may have stopped a loop under `lock()` too, whose last batch needs the next wait. Or that loop's hook is yet to come,
 * and must run before the application exits.
 * @param {number} postponed the milliseconds by which later calls have delayed the early hooks
 */
const lastBatchTime = (postponed) => SLOW_STOP + postponed < EXIT_DEADLINE ? Math.max(0, SLOW_STOP - postponed) : SLOW_STOP

/** @typedef {(milliseconds: number) => Promise<void>} Sleep never resolves once the shutdown's wait has ended */

/**
 * What a provider asks to have injected. NestJS resolves the tokens of a request-scoped provider only at a request, so this reads the declarations.
 * @param {{ inject?: unknown[] | null, metatype: unknown }} provider
 */
function tokensOf ({ inject, metatype }) {
    /** @type {(key: string) => any[]} */
    const declared = (key) => typeof metatype === "function" && /** @type {any} */ (Reflect).getMetadata(key, metatype) || []
    const parameters = [ ...declared("design:paramtypes") ]
    for (const { index, param } of declared("self:paramtypes"))
        parameters[index] = param
    const tokens = inject ?? [ ...parameters, ...declared("self:properties_metadata").map(({ type }) => type) ]
    return tokens.map((each) => each?.forwardRef?.() ?? each?.token ?? each)
}

/** @type {(wrapper: any) => unknown[]} */
const instancesOf = (wrapper) =>
    wrapper.isTransient ? wrapper.getStaticTransientInstances().map((/** @type {any} */ each) => each?.instance) : [ wrapper.instance ]

/** @param {unknown} instance */
const isPlain = (instance) => isObject(instance) && Object.getPrototypeOf(instance) === Object.prototype

/**
 * What the users of locks get from their own module, such as a broker whose closing ends their loop. The module's class may close that for them.
 * @param {Map<unknown, any>} providers of the module, among them its class
 * @param {unknown} own the instance of that class
 * @param {any[]} users of that module
 */
function sourcesOf (providers, own, users) {
    const needsOf = (/** @type {any} */ wrapper) => tokensOf(wrapper).flatMap((token) => providers.get(token) ?? [])
    const sources = new Set(users.filter(({ instance }) => !isPlain(instance)).flatMap(needsOf))
    // The loop also visits what it adds.
    for (const source of sources)
        needsOf(source).forEach((each) => sources.add(each))
    return [ ...sources, ...[ ...providers.values() ].filter((wrapper) => wrapper.instance === own && needsOf(wrapper).some((each) => sources.has(each))) ]
}

/** What the LocksModules of one application share. It starts before all other modules, and shuts the managers down after them. */
class Application {
    #modules
    #log
    /** NestJS 10 shuts modules down in the order of their start, and has no place of its own for the global ones. */
    #isReversed
    /** @type {Array<{ settings: object, locks: LockManager }>} */
    #made = []
    #laterHooks = new LaterHooks([])
    /** @type {string | undefined} the signal that has begun the shutdown */
    #signal
    /** @type {Set<unknown>} the names that were held or requested at the application's start */
    #residentNames = new Set()
    /** How long the next wait of the shutdown lasts before it turns to the later hooks. */
    #hookDelay = SLOW_STOP
    /** @type {Promise<void> | undefined} the end of the minute that all waits of the shutdown share */
    #deadline

    /**
     * @param {import("@nestjs/core").ModulesContainer} modules
     * @param {import("./running.js").Log} log
     */
    constructor (modules, log) {
        this.#modules = modules
        this.#log     = log
        // NestJS orders hooks by distance. From version 11 on, all global modules have Number.MAX_VALUE, so the order of imports would decide among them.
        this.#isReversed = [ ...modules.values() ].some(({ distance }) => distance === Number.MAX_VALUE)
        for (const module of modules.values())
            if (module.providers.has(Application))
                module.distance = Infinity
            else if (module.providers.has(BARRIER))
                module.distance = this.#isReversed ? Number.MAX_SAFE_INTEGER : -Infinity
    }

    /**
     * Modules with equal options get the same manager.
     * @param {unknown} given to `forRoot()`, or by the factory of `forRootAsync()`
     */
    managerOf (given) {
        if (given instanceof LockManager)
            return given
        if (!isObject(given) || "href" in given)
            throw wrongType("LocksModule needs options such as { url: \"redis://localhost\" }, or a LockManager")
        const { url, ...options } = given, settings = { ...options, url: url?.href ?? url }
        const locks = this.#made.find((each) => isDeepStrictEqual(each.settings, settings))?.locks ?? new LockManager(url, options)
        this.#made.push({ settings, locks })
        return locks
    }

    /** @returns {Binding[]} one for each LocksModule */
    #bindings () {
        return [ ...this.#modules.values() ].map(({ providers }) => providers.get(MANAGER)?.instance).filter((each) => each instanceof Binding)
    }

    /** Serves the decorators. It is that of the last LocksModule, whose manager `app.get()` returns too. */
    get binding () {
        return this.#bindings().at(-1)
    }

    /** The objects with decorated methods. An alias repeats an instance. */
    decorated () {
        const wrappers = [ ...this.#modules.values() ].flatMap(({ providers, controllers }) => [ ...providers.values(), ...controllers.values() ])
        return new Map(wrappers.flatMap((wrapper) => {
            const campaigns = campaignsOf(wrapper.instance), isSingleton = campaigns && wrapper.isDependencyTreeStatic() && !wrapper.isTransient
            return campaigns === undefined ? [] : [ [ /** @type {any} */ (wrapper.instance), { campaigns, isSingleton } ] ]
        }))
    }

    /** Whether an object outside the LocksModules gets the manager by injection. */
    #injectsManager () {
        return [ ...this.#modules.values() ].filter(({ providers }) => !providers.has(MANAGER))
            .flatMap(({ providers, controllers, injectables, middlewares }) => [ providers, controllers, injectables, middlewares ])
            .some((wrappers) => [ ...wrappers.values() ].some((wrapper) => tokensOf(wrapper).includes(LockManager)))
    }

    /**
     * The providers and controllers that have a decorated method or get the manager, and those that get one of them in turn.
     * A plain object passes no use on: a database's settings are one, and their factory may have taken a lock.
     */
    #lockUsers () {
        const managers = new Set(/** @type {unknown[]} */ (this.#bindings().map(({ locks }) => locks)))
        const all = [ ...this.#modules.values() ].filter(({ providers }) => !providers.has(MANAGER) && !providers.has(Application))
            .flatMap(({ providers, controllers }) => [ ...providers.values(), ...controllers.values() ])
            .map((wrapper) => ({ wrapper, needs: tokensOf(wrapper) }))
        const users = new Set(all.filter(({ wrapper: { instance } }) => managers.has(instance) || campaignsOf(instance) !== undefined))
        const tokens = new Set([ LockManager, ...[ ...users ].map(({ wrapper }) => wrapper.token) ])
        // The loop also visits what it adds.
        for (const token of tokens)
            for (const each of all.filter(({ needs }) => needs.includes(token))) {
                users.add(each)
                if (!isPlain(each.wrapper.instance))
                    tokens.add(each.wrapper.token)
            }
        return new Set([ ...users ].map(({ wrapper }) => wrapper))
    }

    /** The objects that use locks and their sources in a global module, as NestJS shuts them down: module by module, and the module's class last. */
    #shutdownSteps () {
        const users = this.#lockUsers(), started = [ ...this.#modules.values() ].sort((one, other) => other.distance - one.distance || 0)
        return (this.#isReversed ? started.reverse() : started).flatMap(({ providers, controllers, isGlobal, instance: own }) => {
            const wrappers = [ ...controllers.values(), ...providers.values() ]
            const sources = isGlobal ? sourcesOf(providers, own, wrappers.filter((wrapper) => users.has(wrapper))) : []
            const owners = wrappers.filter((wrapper) => (users.has(wrapper) || sources.includes(wrapper)) && wrapper.isDependencyTreeStatic())
                .flatMap((wrapper) => instancesOf(wrapper).map((instance) => ({ instance, isSource: !users.has(wrapper) })))
            return [ owners.filter(({ instance }) => instance !== own), owners.filter(({ instance }) => instance === own) ]
        })
    }

    /** The calls under locks that a shutdown waits for. */
    #running () {
        return this.#bindings().flatMap(({ calls, sections }) => [ calls, sections ])
    }

    /** The global modules have started, and with them their loops. */
    markResidents () {
        this.#running().forEach((each) => each.markResidents())
        // Not awaited, because the managers may be waiting for their server.
        for (const { holds } of this.#bindings())
            holds.names().then((names) => names?.forEach((name) => this.#residentNames.add(name)))
    }

    /** Resolves when the present holds of `lock()` have ended that began after the application's start. They are known only by name. */
    #laterHoldsEnded () {
        const exempt = new Set([ ...this.#residentNames, ...this.#bindings().flatMap(({ sections }) => sections.names) ])
        return Promise.all(this.#bindings().map(({ holds }) => holds.ended(exempt)))
    }

    async onModuleInit () {
        const decorated = this.decorated(), { binding } = this
        for (const [ instance, { campaigns, isSingleton } ] of decorated) {
            if (campaigns.length > 0 && !isSingleton)
                throw wrongType(`${campaigns[0].title} needs a provider of the default scope, but ${instance.constructor.name} is request-scoped or transient`)
            // NestJS injects no properties into the objects of useFactory and useValue.
            if (isSingleton)
                instance[MANAGER] = binding
        }
        if (this.#bindings().every(({ locks }) => locks === binding?.locks))
            return
        // Decorated singletons share one manager. All other objects get the manager of the nearest module.
        if (decorated.size > 0 && (this.#injectsManager() || [ ...decorated.values() ].some(({ isSingleton }) => !isSingleton)))
            await requireAgreement(new Set(this.#bindings().map(({ locks }) => locks)))
        this.#log.warn(`the application has several LocksModules, each with its own manager. ${ADVICE}`)
    }

    /**
     * Any module may close a database in the next hook. But that hook may also be what ends a method, or frees the lock that it waits for.
     * @param {string} [signal]
     */
    async beforeApplicationShutdown (signal) {
        this.#signal     = signal
        this.#deadline   = undefined
        this.#laterHooks = new LaterHooks(this.#shutdownSteps())
        await Promise.all(this.#bindings().map(({ calls }) => calls.wait({ givesUp: true })))
    }

    /**
     * Awaits the end of calls under locks, within an `onApplicationShutdown`. If that takes long, it calls the later hooks that may end them.
     * @param {Promise<unknown>} wait
     */
    async outlast (wait) {
        const isOverdue = this.#bindings().some(({ calls }) => calls.isOverdue)
        /** @type {Sleep} */
        const sleep = (milliseconds) => new Promise((resolve) => {
            const timer = setTimeout(resolve, milliseconds), cancel = () => clearTimeout(timer)
            wait.then(cancel, cancel)
        })
        sleep(isOverdue ? 0 : this.#hookDelay).then(() => this.#runLaterHooks(wait, sleep))
        await wait
    }

    /**
     * No hook waits for a call that begins from now on. A loop may take a lock for each of its items, and a call may queue behind the loop.
     * @param {Promise<unknown>} wait
     * @param {Sleep} sleep
     */
    async #runLaterHooks (wait, sleep) {
        const begun = performance.now()
        this.#hookDelay = 0
        this.#deadline ??= new Promise((resolve) => { setTimeout(resolve, REST_OF_MINUTE).unref?.() })
        const signal = this.#signal, running = this.#running(), others = Promise.all(running.map((each) => each.waitForOthers()))
        Promise.race([ Promise.all([ others, this.#laterHoldsEnded() ]).then(() => sleep(SETTLING)), this.#deadline.then(() => sleep(0)) ]).then(() => {
            this.#hookDelay = lastBatchTime(performance.now() - begun)
            return this.#laterHooks.runDuring(wait, { signal, withSources: false })
        })
        await others
        // A loop that was just told to stop needs its database for the last batch.
        await sleep(REST_OF_MINUTE)
        if (running.some(({ hasResident }) => hasResident))
            await this.#laterHooks.runDuring(wait, { signal, withSources: true })
    }

    atBarrier () {
        return this.#isReversed ? this.#beforeGlobalModules() : this.#afterAllModules()
    }

    async onApplicationShutdown () {
        if (this.#isReversed)
            await this.#afterAllModules()
    }

    /** The modules that are not global have shut down, and the global ones, such as TypeORM's, follow. */
    async #beforeGlobalModules () {
        await this.outlast(Promise.all(this.#running().map((each) => each.wait())))
    }

    /** The workers of queues have stopped by now. A test's mock may lack the method. */
    async #afterAllModules () {
        await Promise.all(this.#bindings().map(({ locks }) => locks.shutdown?.()))
        this.#laterHooks.restore()
    }
}

module.exports = { Application, BARRIER }
