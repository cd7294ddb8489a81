// The same for ECMAScript modules; index.d.ts has the documentation.
export { createServer, type TestServer } from "./index.js"
