# All tests with a fresh seed, longer fuzzing, and random walks and bursts at their full length. Then servers that answer nonsense.
name: long

on:
    schedule:
        - cron: "17 3 * * 2"
    workflow_dispatch:
        inputs:
            seed:
                description: The seed of an earlier run, to repeat its cases. Empty for a fresh one.
                type: string

permissions:
    contents: read

# The tests install the servers that they start. One that is missing fails the job.
env:
    IPC_MUTEX_TEST_REQUIRE: all
    IPC_MUTEX_FUZZ: 100

jobs:
    long:
        name: long walks and bursts
        runs-on: ubuntu-latest
        container:
            image: rust:bookworm
            options: --init
        timeout-minutes: 150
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
            - name: Choose the seed
              shell: bash
              env:
                  SEED: ${{ inputs.seed }}
              run: |
                  seed=${SEED:-$((RANDOM * 32768 + RANDOM))}
                  [[ $seed =~ ^[0-9]{1,10}$ ]] || { echo "the seed must be a number of up to ten digits"; exit 1; }
                  printf 'IPC_MUTEX_TEST_SEED=%s\nPROPTEST_RNG_SEED=%s\n' "$seed" "$seed" | tee -a "$GITHUB_ENV" "$GITHUB_STEP_SUMMARY"
            - run: npm ci --ignore-scripts
            - run: npm test -- --long
            - if: ${{ !cancelled() }}
              run: npm run test:extended -- --long
            - if: ${{ !cancelled() }}
              run: npm run test:release -- --long
            - if: ${{ !cancelled() }}
              run: npm run torture -- --lies --seed "$IPC_MUTEX_TEST_SEED" --minutes 2
