# Plants known faults in a copy of the package, and fails if the tests miss one.
name: faults

on:
    schedule:
        - cron: "17 3 * * 1"
    workflow_dispatch:

permissions:
    contents: read

# The tests install the servers that they start. One that is missing fails the job.
env:
    IPC_MUTEX_TEST_REQUIRE: all

jobs:
    caught:
        name: every planted fault is caught
        runs-on: ubuntu-latest
        container:
            image: rust:bookworm
            options: --init
        timeout-minutes: 60
        steps:
            - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
              with:
                  persist-credentials: false
            - uses: actions/setup-node@249970729cb0ef3589644e2896645e5dc5ba9c38 # v6.5.0
              with:
                  node-version: 26
                  package-manager-cache: false
            - uses: ./.github/actions/rust
            # For MySQL, MongoDB and kube-apiserver.
            - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
              with:
                  micromamba-binary-path: /usr/local/bin/micromamba
                  init-shell: none
            - run: npm ci --ignore-scripts
            - run: node __test__/support/install.mjs
            - run: npm run test:faults
