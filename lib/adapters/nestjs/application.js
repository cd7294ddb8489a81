// @ts-check
"use strict"

const { isDeepStrictEqual } = require("node:util")
const { LockManager } = require("../../../index.js")
const { ADVICE, requireAgreement } = require("./agreement.js")
const { isObject, wrongType } = require("./arguments.js")
const { Binding, MANAGER, campaignsOf } = require("./decorators.js")

/** The token of the provider that shuts down after the modules that are not global: before the global ones, but last of all on NestJS 10. */
const BARRIER = Symbol("LocksModule: barrier")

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

/** What the LocksModules of one application share. It starts before all other modules, and shuts the managers down after them. */
class Application {
    #modules
    #log
    /** NestJS 10 shuts modules down in the order of their start, and has no place of its own for the global ones. */
    #isReversed
    /** @type {Array<{ settings: object, locks: LockManager }>} */
    #made = []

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

    async onModuleInit () {
        const decorated = this.decorated(), { binding } = this
        for (const [ instance, { campaigns, isSingleton } ] of decorated) {
            if (campaigns.length > 0 && !isSingleton)
                throw wrongType(`@Leader needs a provider of the default scope, but ${instance.constructor.name} is request-scoped or transient`)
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

    /** Any module may close a database in the next hook. But that hook may also be what ends a method, or frees the lock that it waits for. */
    async beforeApplicationShutdown () {
        await Promise.all(this.#bindings().map(({ calls }) => calls.wait({ givesUp: true })))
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
        await Promise.all(this.#bindings().flatMap(({ calls, sections }) => [ calls.wait(), sections.wait() ]))
    }

    /** The workers of queues have stopped by now. A test's mock may lack the method. */
    async #afterAllModules () {
        await Promise.all(this.#bindings().map(({ locks }) => locks.shutdown?.()))
    }
}

module.exports = { Application, BARRIER }
