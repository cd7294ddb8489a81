import { watchLeaks } from "../support/leaks.mjs"
import { lockFolder } from "../support/lock-folder.mjs"
import { conformance } from "./suite.mjs"

const folder = lockFolder()
watchLeaks()
conformance({ name: "lpm", model: "lpm", processes: true, url: (id) => `lpm:${id}?dir=${encodeURIComponent(folder)}` })
