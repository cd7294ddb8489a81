// What earlier releases stored on MongoDB.
import { watchLeaks } from "../support/leaks.mjs"
import { testRecordings } from "./recordings/replay.mjs"

watchLeaks()
testRecordings("mongodb")
