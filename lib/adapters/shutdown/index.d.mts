// The same for ECMAScript modules; index.d.ts has the documentation.
export { allServersCloser, onShutdown, serverCloser, type HttpServer, type OnShutdownOptions } from "./index.js"
