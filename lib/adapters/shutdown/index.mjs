import shutdown from "./index.js"

export const { allServersCloser, onShutdown, serverCloser } = shutdown
