"use strict"
module.exports = {
    mode: "production",
    target: "node",
    entry: "./main.mjs",
    output: { path: `${__dirname}/dist`, filename: "main.cjs" },
    externals: /^ipc-mutex(\/.+)?$/, externalsType: "commonjs"
}
