// @ts-check
"use strict"

/*
 * Coordinates the LocksModules of one NestJS application, and orders their shutdown among the hooks of the other modules.
 *
 * The shutdown waits for the calls that run under locks, so that no module closes a database under them. But such a call may be an endless loop,
 * which a provider stops only in an `onApplicationShutdown` that NestJS would call after that wait. These are the "later hooks".
 * A wait that lasts too long calls them early (see later-hooks.js).
 *
 * A "resident" call was already running when the application started, as a consumer's loop is. A "user" is a provider or controller that uses locks.
 * A "source" is a provider that a user depends on, such as a message broker.
 */

const { isDeepStrictEqual } = require("node:util")
const { LockManager } = require("../../../index.js")
const { ADVICE, requireAgreement } = require("./agreement.js")
const { isObject, wrongType } = require("./arguments.js")
const { Binding, MANAGER, campaignsOf } = require("./decorators.js")
const { LaterHooks } = require("./later-hooks.js")
const { SLOW_STOP } = require("./running.js")

/**
 * The token of the barrier: a provider whose shutdown hook runs after the modules that are not global, and before the global ones.
 * On NestJS 10 its hook runs last of all.
 */
const BARRIER = Symbol("LocksModule: barrier")

/** The milliseconds from `SLOW_STOP` to a full minute. After a minute of waiting, any call is assumed to be a loop that needs a later hook to end. */
const REST_OF_MINUTE = 60_000 - SLOW_STOP
/**
 * The milliseconds to pause after calls have ended and before later hooks run early. The shutdown's wait learns of a call's end a little later.
 * If those calls were the last, the wait ends during this pause, and calls no hook early.
 */
const SETTLING = 250
/** The milliseconds after a signal at which the application in docs/nestjs.md forces its exit. */
const EXIT_DEADLINE = 25_000

/**
 * How many milliseconds the shutdown's next wait lasts before it calls later hooks early. The hooks that have just run early may have stopped
 * a loop under `lock()`, which needs time for its last batch. But that loop's hook may also be yet to come, and must then run before
 * `EXIT_DEADLINE`. So the time is shortened by `postponed`, unless that deadline would be missed anyway.
 * @param {number} postponed the milliseconds for which the early hooks had to wait for calls and holds that are not resident
 */
const lastBatchTime = (postponed) => SLOW_STOP + postponed < EXIT_DEADLINE ? Math.max(0, SLOW_STOP - postponed) : SLOW_STOP

/** @typedef {(milliseconds: number) => Promise<void>} Sleep a pause that is cancelled, and never resolves, if the shutdown's wait ends first */

/**
 * The injection tokens that a provider depends on. They are read from its declarations, because NestJS resolves the dependencies of
 * a request-scoped provider only when a request comes.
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
 * The sources in one module: the providers of that module that its users depend on, directly or not, such as a broker whose closing ends a user's loop.
 * The module's class is included if it depends on a source, because its hook may be what closes that source.
 * @param {Map<unknown, any>} providers of the module, among them its class
 * @param {unknown} own the instance of that class
 * @param {any[]} users of that module
 */
function sourcesOf (providers, own, users) {
    const needsOf = (/** @type {any} */ wrapper) => tokensOf(wrapper).flatMap((token) => providers.get(token) ?? [])
    const sources = new Set(users.filter(({ instance }) => !isPlain(instance)).flatMap(needsOf))
    // Iterating a `Set` also visits the entries that are added meanwhile, so this finds indirect dependencies too.
    for (const source of sources)
        needsOf(source).forEach((each) => sources.add(each))
    return [ ...sources, ...[ ...providers.values() ].filter((wrapper) => wrapper.instance === own && needsOf(wrapper).some((each) => sources.has(each))) ]
}

/** What the LocksModules of one application share. It starts before all other modules, and shuts the managers down after them. */
class Application {
    #modules
    #log
    /**
     * Whether NestJS shuts modules down in the reverse order of their start, as it does from version 11 on.
     * NestJS 10 uses the order of their start, and treats global modules like any other.
     */
    #isReversed
    /** @type {Array<{ settings: object, locks: LockManager }>} */
    #made = []
    #laterHooks = new LaterHooks([])
    /** @type {string | undefined} the signal that has begun the shutdown */
    #signal
    /** @type {Set<unknown>} the names of the locks that were held or requested at the application's start */
    #residentNames = new Set()
    /** The milliseconds that the next wait of the shutdown lasts before it begins `#runLaterHooks()`. */
    #hookDelay = SLOW_STOP
    /** @type {Promise<void> | undefined} resolves when the shutdown has waited for about a minute. All waits of one shutdown share it */
    #deadline

    /**
     * @param {import("@nestjs/core").ModulesContainer} modules
     * @param {import("./running.js").Log} log
     */
    constructor (modules, log) {
        this.#modules = modules
        this.#log     = log
        // NestJS orders hooks by a module's `distance`. From version 11 on, all global modules have Number.MAX_VALUE, so the order of imports would
        // decide among them. The distances of this class's module and of the barrier's are therefore set here, which fixes their places in that order.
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

    /** The binding (the manager and its running calls) that decorated methods use. It is the last LocksModule's, whose manager `app.get()` returns too. */
    get binding () {
        return this.#bindings().at(-1)
    }

    /** The objects with decorated methods. A `Map` lists each once, although an alias (`useExisting`) gives one instance several providers. */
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
     * The users of locks: the providers and controllers that have a decorated method or inject the manager, and those that inject a user.
     * Injecting a plain object does not make a user. A database's settings are such an object, and their factory may have taken a lock,
     * but the database that injects them uses none.
     */
    #lockUsers () {
        const managers = new Set(/** @type {unknown[]} */ (this.#bindings().map(({ locks }) => locks)))
        const all = [ ...this.#modules.values() ].filter(({ providers }) => !providers.has(MANAGER) && !providers.has(Application))
            .flatMap(({ providers, controllers }) => [ ...providers.values(), ...controllers.values() ])
            .map((wrapper) => ({ wrapper, needs: tokensOf(wrapper) }))
        const users = new Set(all.filter(({ wrapper: { instance } }) => managers.has(instance) || campaignsOf(instance) !== undefined))
        const tokens = new Set([ LockManager, ...[ ...users ].map(({ wrapper }) => wrapper.token) ])
        // Iterating a `Set` also visits the tokens that are added meanwhile, so this finds indirect users too.
        for (const token of tokens)
            for (const each of all.filter(({ needs }) => needs.includes(token))) {
                users.add(each)
                if (!isPlain(each.wrapper.instance))
                    tokens.add(each.wrapper.token)
            }
        return new Set([ ...users ].map(({ wrapper }) => wrapper))
    }

    /** The users of locks, and in global modules their sources, grouped in the order of their shutdown: module by module, and each module's class last. */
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

    /** Records the calls and locks that are in use now as resident. It runs after the global modules have started, and so after their loops have begun. */
    markResidents () {
        this.#running().forEach((each) => each.markResidents())
        // Not awaited, because the managers may be waiting for their server.
        for (const { holds } of this.#bindings())
            holds.names().then((names) => names?.forEach((name) => this.#residentNames.add(name)))
    }

    /**
     * Resolves when the present holds have ended, except for the resident ones and those of `withLock()`, which is tracked as a call.
     * Holds of `lock()` are not tracked one by one, so the exceptions are made by the lock's name.
     */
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
        // The modules have different managers. Decorated singletons all use one of them, but other objects get the manager of the nearest module.
        // If both kinds of object exist, the managers must exclude each other.
        if (decorated.size > 0 && (this.#injectsManager() || [ ...decorated.values() ].some(({ isSingleton }) => !isSingleton)))
            await requireAgreement(new Set(this.#bindings().map(({ locks }) => locks)))
        this.#log.warn(`the application has several LocksModules, each with its own manager. ${ADVICE}`)
    }

    /**
     * Waits for the running decorated methods, because any module may close a database in the next hook, `onApplicationShutdown`.
     * The wait gives up after `SLOW_STOP`, because that hook may also be what ends a method, or frees the lock that a method waits for.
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
     * Calls later hooks early while `wait` lasts. The hooks of users run once the calls and holds that are not resident have ended, or at `#deadline`.
     * The hooks of sources run if a resident call still runs `REST_OF_MINUTE` after those other calls have ended.
     * Calls that begin from now on do not delay the hooks: a loop may take a new lock for each of its items, and a new call may queue behind the loop.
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
        // A source may be a database, and a loop that was just told to stop needs it for its last batch. So the hooks of sources wait longer.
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

    /** Waits for the running calls. The modules that are not global have shut down by now, and the global ones, such as TypeORM's, follow. */
    async #beforeGlobalModules () {
        await this.outlast(Promise.all(this.#running().map((each) => each.wait())))
    }

    /** Shuts the managers down, now that the other modules have stopped their queue workers, which may need locks. A test's mock may lack `shutdown()`. */
    async #afterAllModules () {
        await Promise.all(this.#bindings().map(({ locks }) => locks.shutdown?.()))
        this.#laterHooks.restore()
    }
}

module.exports = { Application, BARRIER }
