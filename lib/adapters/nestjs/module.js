// @ts-check
"use strict"

const { LockManager } = require("../../../index.js")
const { isObject, wrongType } = require("./arguments.js")
const { Background } = require("./background.js")
const { Binding, MANAGER, campaignsOf } = require("./decorators.js")

/** @typedef {import("@nestjs/core").ModulesContainer} Modules */

/** @param {unknown} given to `forRoot()`, or by the factory of `forRootAsync()` */
function managerOf (given) {
    if (given instanceof LockManager)
        return given
    if (!isObject(given) || "href" in given)
        throw wrongType("LocksModule needs options such as { url: \"redis://localhost\" }, or a LockManager")
    const { url, ...options } = given
    return new LockManager(url, options)
}

/** The module's hooks in one application. NestJS serves requests until just before the last of them. */
class Lifecycle {
    #binding
    #modules
    #background

    /**
     * @param {Binding} binding
     * @param {Background} background
     * @param {Modules} modules
     */
    constructor (binding, background, modules) {
        this.#binding    = binding
        this.#background = background
        this.#modules    = modules
    }

    /** The providers and controllers with decorated methods. An alias repeats an instance. */
    #decorated () {
        const wrappers = [ ...this.#modules.values() ].flatMap(({ providers, controllers }) => [ ...providers.values(), ...controllers.values() ])
        return new Map(wrappers.flatMap((wrapper) => {
            const campaigns = campaignsOf(wrapper.instance), isSingleton = campaigns && wrapper.isDependencyTreeStatic() && !wrapper.isTransient
            return campaigns === undefined ? [] : [ [ /** @type {any} */ (wrapper.instance), { campaigns, isSingleton } ] ]
        }))
    }

    onModuleInit () {
        for (const [ instance, { campaigns, isSingleton } ] of this.#decorated()) {
            if (campaigns.length > 0 && !isSingleton)
                throw wrongType(`@Leader needs a provider of the default scope, but ${instance.constructor.name} is request-scoped or transient`)
            // NestJS injects no properties into the objects of useFactory and useValue.
            if (isSingleton)
                instance[MANAGER] = this.#binding
        }
    }

    onApplicationBootstrap () {
        for (const [ instance, { campaigns } ] of this.#decorated())
            for (const { key, name } of campaigns)
                this.#background.campaign(name, () => instance[key]())
    }

    onModuleDestroy () {
        return this.#background.stop()
    }

    onApplicationShutdown () {
        // A test's mock may lack the method.
        return this.#binding.locks.shutdown?.()
    }
}

/** @param {{ Logger: typeof import("@nestjs/common").Logger, ModulesContainer: typeof import("@nestjs/core").ModulesContainer }} nest */
function moduleFor ({ Logger, ModulesContainer }) {
    /** @type {WeakMap<object, Background>} */
    const backgrounds = new WeakMap()

    /** @param {Binding["locks"]} locks is watched before any provider gets it; one that a test puts in its place, later */
    function watch (locks) {
        const background = backgrounds.get(locks) ?? new Background(locks, new Logger("LocksModule"))
        backgrounds.set(locks, background)
        return { locks, background }
    }

    /** @type {(binding: Binding, modules: Modules) => Lifecycle} */
    const lifecycleOf = (binding, modules) => new Lifecycle(binding, watch(binding.locks).background, modules)

    return class LocksModule {
        /** @param {unknown} options */
        static forRoot (options) {
            return LocksModule.forRootAsync({ useFactory: () => options })
        }

        /** @param {any} options */
        static forRootAsync (options) {
            const { imports = [], inject = [], useFactory } = options ?? {}
            if (typeof useFactory !== "function")
                throw wrongType("LocksModule.forRootAsync() needs { useFactory }, a function that gives options or a LockManager")
            return {
                module: LocksModule,
                global: true,
                imports,
                providers: [
                    { provide: LockManager, inject, useFactory: async (/** @type {unknown[]} */ ...args) => watch(managerOf(await useFactory(...args))).locks },
                    { provide: MANAGER, inject: [ LockManager ], useFactory: (/** @type {Binding["locks"]} */ locks) => new Binding(locks) },
                    { provide: Lifecycle, inject: [ MANAGER, ModulesContainer ], useFactory: lifecycleOf }
                ],
                exports: [ LockManager, MANAGER ]
            }
        }
    }
}

module.exports = { moduleFor }
