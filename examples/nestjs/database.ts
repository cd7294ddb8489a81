import { Injectable, type OnApplicationShutdown } from "@nestjs/common"
import { open, readFile } from "node:fs/promises"

const FILE = process.env.JOURNAL ?? "journal.txt"

/** Stands in for a database: one file of lines, shared by all instances. */
@Injectable()
export class Database implements OnApplicationShutdown {
    private readonly file = open(FILE, "a")

    async append (line: string) {
        await (await this.file).write(`${line}\n`)
    }

    async count (start: string) {
        await this.file
        return (await readFile(FILE, "utf8")).split("\n").filter((line) => line.startsWith(start)).length
    }

    // Not in onModuleDestroy: jobs and requests still run then.
    async onApplicationShutdown () {
        await (await this.file).close()
    }
}
