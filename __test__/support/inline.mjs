// Runs a program that is a data: URL, for Deno, whose --eval cannot import.
await import(process.argv.splice(2, 1)[0])
