// What earlier releases stored on MongoDB.
// time limit: 300 s
import { watchLeaks } from "../support/leaks.mjs"
import { testRecordings } from "./recordings/replay.mjs"

watchLeaks()
testRecordings("mongodb")
