export default {
    build: { ssr: "main.mjs" },
    ssr: { external: [ "ipc-mutex" ] }
}
