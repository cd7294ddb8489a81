// The site's sidebar. Every page of docs/ has an entry.

const page = (text, link) => ({ text, link })

export const sidebar = [
    { text: "Read first", items: [
        page("Start", "/"),
        page("Guide", "/docs/guide"),
        page("Jobs and leaders", "/docs/jobs"),
        page("Going to production", "/docs/operations"),
        page("Troubleshooting", "/docs/troubleshooting"),
        page("All pages and terms", "/docs/")
    ] },
    { text: "Where locks are kept", items: [
        page("Redis and Valkey", "/docs/redis"),
        page("PostgreSQL", "/docs/postgresql"),
        page("Advisory locks", "/docs/advisory-locks"),
        page("MySQL and MariaDB", "/docs/mysql"),
        page("MongoDB", "/docs/mongodb"),
        page("Consul and etcd", "/docs/consul-etcd"),
        page("Kubernetes", "/docs/kubernetes"),
        page("Without a server", "/docs/local")
    ] },
    { text: "Topics", items: [
        page("Fencing tokens", "/docs/fencing"),
        page("Reservations", "/docs/reservations"),
        page("Interrupts", "/docs/interrupts"),
        page("Compute once", "/docs/compute-once"),
        page("Shared locks", "/docs/shared-locks"),
        page("Nested calls", "/docs/nested-calls"),
        page("Schedules", "/docs/schedules"),
        page("Cron expressions", "/docs/cron-expressions"),
        page("Once per period", "/docs/once"),
        page("Leader election", "/docs/leaders"),
        page("Unit tests", "/docs/unit-tests"),
        page("Recipes", "/docs/recipes"),
        page("Examples", "/examples/")
    ] },
    { text: "Operate", items: [
        page("Install and deploy", "/docs/deploy"),
        page("NestJS", "/docs/nestjs"),
        page("Frameworks and hosts", "/docs/frameworks"),
        page("Graceful shutdown", "/docs/shutdown"),
        page("Monitoring", "/docs/monitoring")
    ] },
    { text: "Look up", items: [
        page("API reference", "/docs/reference"),
        page("Names, errors and warnings", "/docs/api"),
        page("URLs", "/docs/url"),
        page("Command line", "/docs/command-line"),
        page("Guarantees", "/docs/guarantees"),
        page("Performance", "/docs/performance"),
        page("Compared with other packages", "/docs/comparison")
    ] },
    { text: "Switch", items: [
        page("Migration", "/docs/migration"),
        page("Adapters", "/docs/adapters"),
        page("From advisory locks to a table", "/examples/switch/"),
        page("From Redis to Redis", "/examples/recipes/"),
        page("Upgrading", "/docs/upgrading"),
        page("Changelog", "/CHANGELOG")
    ] },
    { text: "Internals", collapsed: true, items: [
        page("Overview", "/docs/internals/"),
        page("Rules for every change", "/docs/internals/rules"),
        page("Architecture", "/docs/internals/architecture"),
        page("Protocols", "/docs/internals/protocols"),
        page("The record engine", "/docs/internals/records"),
        page("The MongoDB driver", "/docs/internals/mongodb"),
        page("The rules of schedules", "/docs/internals/schedules"),
        page("Stored formats", "/docs/internals/formats"),
        page("Processes, signals and terminals", "/docs/internals/exec"),
        page("Test methods", "/docs/internals/testing"),
        page("Benchmarks", "/docs/internals/benchmarks"),
        page("Releases and workflows", "/docs/internals/releases"),
        page("Contributing", "/CONTRIBUTING"),
        page("Security", "/SECURITY")
    ] }
]
