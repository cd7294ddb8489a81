# The newest Node.js, Bun, Deno, pnpm and servers. They change without a commit here, so no release waits for them.
name: newest

on:
    schedule:
        - cron: "17 3 * * 4"
    workflow_dispatch:

permissions:
    contents: read

# The tests install the servers that they start. One that is missing fails the job.
env:
    IPC_MUTEX_TEST_REQUIRE: all

jobs:
    check:
        name: all checks, Node.js current
        runs-on: ubuntu-latest
        container:
            image: rust:bookworm
            # Reaps the orphans of processes that the tests kill.
            options: --init
        timeout-minutes: 60
        steps:
            - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
              with:
                  persist-credentials: false
            - uses: actions/setup-node@249970729cb0ef3589644e2896645e5dc5ba9c38 # v6.5.0
              with:
                  node-version: current
                  package-manager-cache: false
            - uses: ./.github/actions/rust
            - uses: Swatinem/rust-cache@6323deb102c322ba6fcbdcafc7e3dddab59af2b6 # v2.9.2
            # For MySQL, MongoDB and kube-apiserver.
            - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
              with:
                  micromamba-binary-path: /usr/local/bin/micromamba
                  init-shell: none
            - run: |
                  npm ci --ignore-scripts
                  npm test -- --without-rust
                  npm run test:extended -- --without-rust
                  npm run test:release -- --without-rust

    build:
        uses: ./.github/workflows/build.yml

    packed:
        name: installed by pnpm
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
            - run: node scripts/test-packed.mjs pnpm

    runtimes:
        name: Bun and Deno
        needs: build
        runs-on: ubuntu-24.04
        container:
            image: node:26-bookworm
            options: --init
        timeout-minutes: 45
        steps:
            - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
              with:
                  persist-credentials: false
            - uses: actions/download-artifact@37930b1c2abaa49bbe596cd826c3c89aef350131 # v7.0.0
              with:
                  name: addon-linux-x64-gnu
            - run: npm ci --ignore-scripts
            - run: npm install --global bun deno
            - name: The examples under Bun and Deno
              run: node scripts/test.mjs --only examples/runtimes --only adapters/shutdown-cluster
            - name: The conformance suite under Bun and Deno
              run: node scripts/test-runtimes.mjs

    servers:
        name: ${{ matrix.server }} ${{ matrix.version }}
        needs: build
        strategy:
            fail-fast: false
            matrix:
                include:
                    - { server: redis, version: newest, conda: "redis-server>=8.8" }
                    - { server: consul, version: newest, image: "hashicorp/consul:latest", programs: "/bin/consul" }
                    - { server: mongodb, version: newest, conda: "mongodb>8.1" }
        uses: ./.github/workflows/server.yml
        with:
            server: ${{ matrix.server }}
            image: ${{ matrix.image }}
            programs: ${{ matrix.programs }}
            conda: ${{ matrix.conda }}
