// time limit: 600 s
import { after } from "node:test"
import { worldOf } from "../jobs/world.mjs"
import { manager } from "../support/manager/world.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { mysql } from "../support/servers.mjs"
import { recoversWhenFull } from "./full.mjs"
import { network } from "./network.mjs"
import { suite } from "./suite.mjs"
import { sweeping } from "./sweeping.mjs"

watchLeaks()
const server = await mysql(after, { password: true })
suite("mysql", { ...worldOf(server), reachesProcesses: true }, [ network, sweeping ])

// A trigger stands for the limit, as in `limitPostgres()`. A full table counts as an outage, which only a try does not wait for.
recoversWhenFull("a table of MySQL", async (t) => {
    const { admin } = server, small = worldOf(server, { table: "small" })
    await manager(t, small).open()
    await admin.query("CREATE TABLE app.orders (body TEXT)")
    for (const table of [ "small", "orders" ])
        await admin.query(`CREATE TRIGGER app.${table}_quota BEFORE INSERT ON app.${table} FOR EACH ROW
            IF NEW.body IS NOT NULL AND (SELECT count(body) FROM app.small WHERE space = 'reservation') >= 10 THEN
                SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = 1114;
            END IF`)
    return { url: small.url(""), write: () => admin.query("INSERT INTO app.orders VALUES ('a book')") }
}, { try: "ERR_CONNECT" })
