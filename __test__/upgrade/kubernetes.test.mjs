// What earlier releases stored on Kubernetes.
import { watchLeaks } from "../support/leaks.mjs"
import { testRecordings } from "./recordings/replay.mjs"

watchLeaks()
testRecordings("kubernetes")
