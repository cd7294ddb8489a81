import testing from "./index.js"

export const { createServer } = testing
