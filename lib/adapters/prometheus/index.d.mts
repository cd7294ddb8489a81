// The same for ECMAScript modules; index.d.ts has the documentation.
export { measureLocks, type MeasureOptions, type PromClient, type PromRegistry } from "./index.js"
