name: ci

on:
    push:
        branches: [ main ]
    pull_request:
    workflow_call:

concurrency:
    group: ${{ github.workflow }}-${{ github.ref }}
    cancel-in-progress: true

permissions:
    contents: read

# The tests install the servers that they start. One that is missing fails the job.
env:
    IPC_MUTEX_TEST_REQUIRE: all

jobs:
    check:
        name: all checks
        runs-on: ubuntu-latest
        container:
            image: rust:bookworm
            # Reaps the orphans of processes that the tests kill.
            options: --init
        timeout-minutes: 90
        steps:
            - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
              with:
                  persist-credentials: false
            - uses: actions/setup-node@249970729cb0ef3589644e2896645e5dc5ba9c38 # v6.5.0
              with:
                  node-version: 26
                  package-manager-cache: false
            - uses: ./.github/actions/rust
            # A release takes nothing from a cache.
            - if: github.ref_type != 'tag'
              uses: Swatinem/rust-cache@6323deb102c322ba6fcbdcafc7e3dddab59af2b6 # v2.9.2
            # For MySQL, MongoDB and kube-apiserver.
            - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
              with:
                  micromamba-binary-path: /usr/local/bin/micromamba
                  init-shell: none
            # The cache above keeps this folder.
            - run: CARGO_TARGET_DIR="$PWD/target" .ci/run

    oldest-rust:
        name: build with the declared Rust version
        runs-on: ubuntu-24.04
        timeout-minutes: 30
        steps:
            - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
              with:
                  persist-credentials: false
            - uses: actions/setup-node@249970729cb0ef3589644e2896645e5dc5ba9c38 # v6.5.0
              with:
                  node-version: 26
                  package-manager-cache: false
            - id: declared
              run: sed -n 's/^rust-version = "\(.*\)"$/version=\1/p' Cargo.toml >> "$GITHUB_OUTPUT"
            - uses: ./.github/actions/rust
              with:
                  version: ${{ steps.declared.outputs.version }}
            - run: node scripts/build.mjs --dev && node examples/spm.mjs

    crates:
        name: advisories, licences and sources of crates
        runs-on: ubuntu-24.04
        timeout-minutes: 30
        steps:
            - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
              with:
                  persist-credentials: false
            - run: cargo install --locked cargo-deny@0.22.3
            - run: cargo deny check

    workflows:
        name: lint of the workflows
        runs-on: ubuntu-24.04
        timeout-minutes: 10
        steps:
            - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
              with:
                  persist-credentials: false
            - run: go run github.com/rhysd/actionlint/cmd/actionlint@v1.7.12
            - run: pipx run zizmor==1.23.1 --offline .github

    site:
        name: documentation site
        runs-on: ubuntu-24.04
        timeout-minutes: 15
        steps:
            - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
              with:
                  persist-credentials: false
            - uses: actions/setup-node@249970729cb0ef3589644e2896645e5dc5ba9c38 # v6.5.0
              with:
                  node-version: 26
                  package-manager-cache: false
            - run: npm ci
              working-directory: site
            - run: npm run build
              working-directory: site

    build:
        uses: ./.github/workflows/build.yml
        with:
            cache: ${{ github.ref_type != 'tag' }}

    test:
        name: ${{ matrix.id }}
        needs: build
        runs-on: ${{ matrix.runner }}
        timeout-minutes: 30
        strategy:
            fail-fast: false
            matrix:
                id: [ linux-x64-gnu, linux-arm64-gnu, darwin-arm64, win32-x64-msvc ]
                include:
                    - { id: linux-x64-gnu, runner: ubuntu-24.04 }
                    - { id: linux-arm64-gnu, runner: ubuntu-24.04-arm }
                    - { id: darwin-arm64, runner: macos-15 }
                    - { id: win32-x64-msvc, runner: windows-2022 }
                    - { id: darwin-x64, runner: macos-15-intel }
                    - { id: win32-arm64-msvc, runner: windows-11-arm }
        steps:
            - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
              with:
                  persist-credentials: false
            - uses: actions/setup-node@249970729cb0ef3589644e2896645e5dc5ba9c38 # v6.5.0
              with:
                  node-version: 26
                  package-manager-cache: false
            - uses: actions/download-artifact@37930b1c2abaa49bbe596cd826c3c89aef350131 # v7.0.0
              with:
                  name: addon-${{ matrix.id }}
            - run: npm ci --ignore-scripts
            - name: Tests that need no server
              run: node scripts/test.mjs --only __test__/ --without-servers
            - name: The short suites of Redis and PostgreSQL
              if: matrix.id == 'linux-arm64-gnu'
              env:
                  IPC_MUTEX_TEST_PART: short
              run: node --test __test__/conformance/redis.test.mjs __test__/conformance/pgsql.test.mjs
            - name: The commands and the adapters with servers
              if: matrix.id == 'darwin-arm64'
              env:
                  IPC_MUTEX_TEST_INSTALL: always
              run: node scripts/test.mjs --only cli/ --only adapters/

    packed:
        name: installed by npm and yarn
        needs: build
        runs-on: ubuntu-24.04
        timeout-minutes: 20
        steps:
            - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
              with:
                  persist-credentials: false
            - uses: actions/setup-node@249970729cb0ef3589644e2896645e5dc5ba9c38 # v6.5.0
              with:
                  node-version: 26
                  package-manager-cache: false
            - uses: actions/download-artifact@37930b1c2abaa49bbe596cd826c3c89aef350131 # v7.0.0
              with:
                  name: addon-linux-x64-gnu
            - run: npm ci --ignore-scripts
            - run: node scripts/test-packed.mjs npm yarn

    test-musl:
        name: ${{ matrix.id }}
        needs: build
        runs-on: ${{ matrix.runner }}
        timeout-minutes: 30
        strategy:
            fail-fast: false
            matrix:
                id: [ linux-x64-musl, linux-arm64-musl ]
                include:
                    - { id: linux-x64-musl, runner: ubuntu-24.04 }
                    - { id: linux-arm64-musl, runner: ubuntu-24.04-arm }
        steps:
            - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
              with:
                  persist-credentials: false
            - uses: actions/download-artifact@37930b1c2abaa49bbe596cd826c3c89aef350131 # v7.0.0
              with:
                  name: addon-${{ matrix.id }}
            # Started by hand: actions themselves do not run inside of musl containers on arm64.
            - name: Tests that need no server, on Alpine
              env:
                  IMAGE: node:26-alpine
              run: >
                  docker run --rm --init --volume "$PWD:/work" --workdir /work "$IMAGE"
                  sh -c "apk add --no-cache gcc musl-dev linux-headers util-linux
                  && npm ci --ignore-scripts && node scripts/test.mjs --only spm --only mpm --only lpm"
            - name: The short suites of Redis and PostgreSQL, on Alpine
              env:
                  IMAGE: node:26-alpine
              run: >
                  docker run --rm --init --volume "$PWD:/work" --workdir /work
                  --env IPC_MUTEX_TEST_REQUIRE --env IPC_MUTEX_TEST_PART=short "$IMAGE"
                  sh -c "apk add --no-cache redis postgresql
                  && node --test __test__/conformance/redis.test.mjs __test__/conformance/pgsql.test.mjs"
            # Packed here: the licence notices need cargo, which the image does not have.
            - name: The packed packages install and lock on Alpine
              env:
                  ID: ${{ matrix.id }}
                  IMAGE: node:26-alpine
              run: |
                  cp "ipc-mutex.$ID.node" "npm/$ID/"
                  node scripts/pack.mjs --complete "$ID"
                  mkdir "$RUNNER_TEMP/app"
                  npm pack . "./npm/$ID" --pack-destination "$RUNNER_TEMP/app"
                  docker run --rm --volume "$RUNNER_TEMP/app:/app" --workdir /app "$IMAGE" \
                      sh -c "npm install ./*.tgz && npm ci --omit=dev && node node_modules/ipc-mutex/examples/spm.mjs"

    packets:
        name: tests that drop real packets
        needs: build
        runs-on: ubuntu-24.04
        container:
            image: node:26-bookworm
            # The tests' network namespaces need CAP_SYS_ADMIN, CAP_NET_ADMIN and a writable /proc/sys.
            options: --init --privileged
        timeout-minutes: 45
        steps:
            - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
              with:
                  persist-credentials: false
            - uses: actions/download-artifact@37930b1c2abaa49bbe596cd826c3c89aef350131 # v7.0.0
              with:
                  name: addon-linux-x64-gnu
            # For MongoDB and kube-apiserver.
            - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
              with:
                  micromamba-binary-path: /usr/local/bin/micromamba
                  init-shell: none
            - run: npm ci --ignore-scripts
            - name: Every packet test runs and passes
              run: node scripts/test.mjs --packets

    servers:
        name: ${{ matrix.server }} ${{ matrix.version }}
        needs: build
        strategy:
            fail-fast: false
            matrix:
                include:
                    - { server: redis, version: "6.2", image: "redis:6.2-bookworm", programs: "/usr/local/bin/redis-server" }
                    - { server: redis, version: "7.2", image: "redis:7.2-bookworm", programs: "/usr/local/bin/redis-server" }
                    - { server: redis, version: "7.4", image: "redis:7.4-bookworm", programs: "/usr/local/bin/redis-server" }
                    - { server: redis, version: "8.2", image: "redis:8.2-bookworm", programs: "/usr/local/bin/redis-server" }
                    - { server: redis, version: "Valkey 8.1", image: "valkey/valkey:8.1-bookworm", programs: "/usr/local/bin/valkey-server" }
                    - { server: pgsql, version: "12" }
                    - { server: pgsql, version: "13" }
                    - { server: pgsql, version: "14" }
                    - { server: pgsql, version: "15" }
                    - { server: pgsql, version: "16" }
                    - { server: pgsql, version: "17" }
                    - { server: pgsql, version: "18" }
                    - { server: consul, version: "1.8", image: "consul:1.8", programs: "/bin/consul" }
                    - { server: consul, version: "1.15", image: "hashicorp/consul:1.15", programs: "/bin/consul" }
                    - { server: etcd, version: "3.4.37" }
                    - { server: etcd, version: "3.5.30" }
                    - { server: etcd, version: "3.6.0" }
                    - { server: etcd, version: "3.7.0" }
                    # The tests' sharded cluster needs 8.0.
                    - { server: mongodb, version: "5.0", conda: "mongodb=5.0", omit: __test__/mongodb/mongos.test.mjs }
        uses: ./.github/workflows/server.yml
        with:
            server: ${{ matrix.server }}
            version: ${{ matrix.version }}
            image: ${{ matrix.image }}
            programs: ${{ matrix.programs }}
            conda: ${{ matrix.conda }}
            omit: ${{ matrix.omit }}

    release:
        name: dry run of a release
        needs: build
        runs-on: ubuntu-24.04
        timeout-minutes: 15
        steps:
            - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
              with:
                  persist-credentials: false
            - uses: actions/setup-node@249970729cb0ef3589644e2896645e5dc5ba9c38 # v6.5.0
              with:
                  node-version: 26
                  package-manager-cache: false
            - uses: actions/download-artifact@37930b1c2abaa49bbe596cd826c3c89aef350131 # v7.0.0
              with:
                  pattern: addon-*
                  path: addons
            - run: npm ci --ignore-scripts
            - run: .github/publish.sh --dry-run
