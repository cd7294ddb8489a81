export default {
    input: "main.mjs",
    output: { file: "dist/main.mjs", format: "es" },
    external: /^ipc-mutex(\/.+)?$/
}
