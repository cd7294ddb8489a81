// What earlier releases stored on MariaDB.
import { watchLeaks } from "../support/leaks.mjs"
import { testRecordings } from "./recordings/replay.mjs"

watchLeaks()
testRecordings("mysql")
