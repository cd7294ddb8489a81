import prometheus from "./index.js"

export const { measureLocks } = prometheus
