// A plain `node --test` takes each file named test.mjs or test-*.mjs for a test, and runs it without arguments.
// The commands with such names import this module first, so they end before they build or start anything.
if (process.env.NODE_TEST_CONTEXT && process.argv.length === 2) {
    console.error(`${process.argv[1]} is a command, and does nothing under node --test`)
    process.exit(0)
}
