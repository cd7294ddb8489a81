// @ts-check
"use strict"

const { LockManager } = require("../../../index.js")
const { namesInUse, presentHolds } = require("../../manager.js")
const { Application, BARRIER } = require("./application.js")
const { wrongType } = require("./arguments.js")
const { Background } = require("./background.js")
const { Binding, MANAGER } = require("./decorators.js")
const { Running, STOP_LOOPS } = require("./running.js")

/** The hooks of one LocksModule, which run at its place among the global modules. */
class Lifecycle {
    #binding
    #background
    #application

    /**
     * @param {Binding} binding
     * @param {Background} background
     * @param {Application} application
     */
    constructor (binding, background, application) {
        this.#binding     = binding
        this.#background  = background
        this.#application = application
    }

    onApplicationBootstrap () {
        if (this.#application.binding !== this.#binding)
            return
        // The manager's own method is not supervised if a subclass overrides it.
        const schedule = this.#background.supervised((...args) => this.#binding.locks.schedule(...args))
        for (const [ instance, { campaigns } ] of this.#application.decorated())
            for (const { title, name, start } of campaigns)
                this.#background.campaign(title, name, () => start(instance, schedule))
    }

    onModuleDestroy () {
        return this.#background.stop()
    }

    /** The global modules that were imported earlier follow. The later ones have had their turn to release a lock. A test's mock lacks the method. */
    onApplicationShutdown () {
        return this.#application.outlast(Promise.resolve(/** @type {any} */ (this.#binding.locks)[presentHolds]?.()))
    }
}

/**
 * Calls an internal method of a manager. Resolves to undefined if a test has mocked the manager or the whole package.
 * @type {(locks: unknown, method: symbol, ...args: unknown[]) => Promise<any>}
 */
async function askManager (locks, method, ...args) {
    try {
        return await /** @type {any} */ (LockManager.prototype)[method].apply(locks, args)
    }
    catch {
        return undefined
    }
}

/** @type {(locks: unknown) => Binding["holds"]} */
const holdsOf = (locks) => ({ names: () => askManager(locks, namesInUse), ended: (exempt) => askManager(locks, presentHolds, exempt) })

/** @param {{ Logger: typeof import("@nestjs/common").Logger, ModulesContainer: typeof import("@nestjs/core").ModulesContainer }} nest */
function moduleFor ({ Logger, ModulesContainer }) {
    /** @type {WeakMap<object, Background>} */
    const backgrounds = new WeakMap()
    const log = new Logger("LocksModule")

    /** @param {Binding["locks"]} locks is watched before any provider gets it; one that a test puts in its place, later */
    function watch (locks) {
        const background = backgrounds.get(locks) ?? new Background(locks, log)
        backgrounds.set(locks, background)
        return { locks, background }
    }

    /** @type {(binding: Binding, application: Application) => Lifecycle} */
    const lifecycleOf = (binding, application) => new Lifecycle(binding, watch(binding.locks).background, application)

    /** @param {Binding["locks"]} locks */
    const bindingOf = (locks) => new Binding(locks, new Running("methods", log, STOP_LOOPS), watch(locks).background.sections, holdsOf(locks))

    /** One object, so NestJS makes one module of it in each application. */
    const core = {
        module: class LocksCoreModule {},
        providers: [ { provide: Application, inject: [ ModulesContainer ], useFactory: (/** @type {any} */ modules) => new Application(modules, log) } ],
        exports: [ Application ]
    }

    /** @param {Application} application */
    const barrierOf = (application) => ({ onApplicationBootstrap: () => application.markResidents(), onApplicationShutdown: () => application.atBarrier() })
    const barrier = {
        module: class LocksBarrierModule {},
        imports: [ core ],
        providers: [ { provide: BARRIER, inject: [ Application ], useFactory: barrierOf } ]
    }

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
            /** @type {(application: Application, ...args: unknown[]) => Promise<Binding["locks"]>} */
            const managerOf = async (application, ...args) => watch(application.managerOf(await useFactory(...args))).locks
            return {
                module: LocksModule,
                global: true,
                imports: [ ...imports, core, barrier ],
                providers: [
                    { provide: LockManager, inject: [ Application, ...inject ], useFactory: managerOf },
                    { provide: MANAGER, inject: [ LockManager ], useFactory: bindingOf },
                    { provide: Lifecycle, inject: [ MANAGER, Application ], useFactory: lifecycleOf }
                ],
                exports: [ LockManager, MANAGER ]
            }
        }
    }
}

module.exports = { moduleFor }
