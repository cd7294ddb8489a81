// The short torture on a replica set of MongoDB, which is left out where its server is missing.
// runs alone
// time limit: 600 s
import { testBriefly } from "./brief.mjs"

testBriefly("mongodb")
