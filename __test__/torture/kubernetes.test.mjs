// The short torture on Kubernetes, which is left out where its server is missing.
// runs alone
// time limit: 300 s
import { testBriefly } from "./brief.mjs"

testBriefly("kubernetes")
