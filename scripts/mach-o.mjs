// Fails if macOS 27 would refuse a library because its string table is not aligned to 8 bytes:
//   node scripts/mach-o.mjs <file>
import { readFileSync } from "node:fs"

const MAGIC_64 = 0xfeedfacf, HEADER_SIZE = 32, LC_SYMTAB = 2

/** The field `stroff` of the load command LC_SYMTAB, as in <mach-o/loader.h>. */
function stringTableOffset (bytes) {
    if (bytes.readUInt32LE(0) !== MAGIC_64)
        throw new Error("not a 64-bit Mach-O file")
    for (let left = bytes.readUInt32LE(16), at = HEADER_SIZE; left > 0; left--, at += bytes.readUInt32LE(at + 4))
        if (bytes.readUInt32LE(at) === LC_SYMTAB)
            return bytes.readUInt32LE(at + 16)
    throw new Error("the file has no symbol table")
}

const file = process.argv[2], offset = stringTableOffset(readFileSync(file))
if (offset % 8 === 0)
    console.log(`${file}: the string table at ${offset} is aligned`)
else {
    console.error(`${file}: the string table at ${offset} is not aligned to 8 bytes, so macOS 27 refuses the library; do not strip it`)
    process.exitCode = 1
}
