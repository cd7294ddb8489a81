// Which test files `npm test` and `npm run test:quick` run. `npm run test:extended` runs every file that `npm test` does not.

/** `npm test` neither installs nor starts these servers, by their names in software.mjs. */
export const EXTENDED_SERVERS = [ "mariadb", "mysql", "kubernetes", "promtool", "nftables" ]

/** The files of `npm test`: the main tests of each feature and store. Slow tests of rare cases are extended. */
const STANDARD_FILES = [
    /^__test__\/(architecture|package\/(protocol|releases|version))\./,
    /^__test__\/model\/(churn-map|local|transitions)\./,
    /^__test__\/(testing|url)\//,
    /^__test__\/adapters\/(?!(connection-string|lock-file-signals)\.)/,
    /^__test__\/schedules\/(?!simulation\.)/,
    /^__test__\/frameworks\/(nestjs|node-cron)\./,
    /^__test__\/conformance\/(spm|mpm|lpm|redis|pgsql|pgbouncer|pgsql\+table|mongodb|consul|etcd)\./,
    /^__test__\/manager\/(spm|lpm|redis|pgsql\+table)\./,
    /^__test__\/manager\/(corners|crossed-extension|direct|failures|grace|growth|handles|messages|names|new-option)\./,
    /^__test__\/manager\/(opening|semaphore|sequence|silent|startup|timeouts|warnings)\./,
    /^__test__\/jobs\/(redis|pgsql\+table)\./,
    /^__test__\/reservations\/(local|redis)\./,
    /^__test__\/leaders\/(calls|local|redis)\./,
    /^__test__\/((redis|pgsql|consul|etcd)\/formats|mongodb\/(documents|urls))\./,
    /^__test__\/cli\/(advisory|exec|permits|portable|release|runs|schedules|schema|status)\./,
    /^__test__\/examples\/(api|readme|reentrancy|web-servers)\./
]

/** The files of `npm run test:quick`, unless they need a server. */
const QUICK_FILES = [
    /^__test__\/(architecture|examples\/api|package\/(protocol|surface)|model\/transitions|leaders\/(calls|local))\./,
    /^__test__\/conformance\/(spm|mpm|lpm)\./,
    /^__test__\/manager\/(?!(memory|workers|warnings|mpm|lpm)\.)/,
    /^__test__\/(testing|url)\//
]

/** @param {string} path from the top folder */
export const isStandard = (path) => STANDARD_FILES.some((pattern) => pattern.test(path))

/** @param {string} path from the top folder */
export const isQuick = (path) => QUICK_FILES.some((pattern) => pattern.test(path))
