// Preloaded into `exec`, whose read of the earlier mark races with its claim. A read that loses leaves no mark to restore.
"use strict"

const { LockManager } = require("../../index.js")
const { Inspector } = require("../../lib/inspector.js")

const { mark } = Inspector.prototype, { once } = LockManager.prototype
const read = new Promise((resolve) => {
    Inspector.prototype.mark = function () {
        return mark.call(this).finally(resolve)
    }
})
LockManager.prototype.once = function (...args) {
    return read.then(() => once.apply(this, args))
}
