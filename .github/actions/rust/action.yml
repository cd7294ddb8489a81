name: rust
description: Makes the Rust of .github/rust-version the default. Only on that version do lint warnings fail a check.

inputs:
    version:
        description: A toolchain in place of the pinned one.
        default: ""
    target:
        description: A target beside the runner's own.
        default: ""

runs:
    using: composite
    steps:
        - shell: bash
          env:
              VERSION: ${{ inputs.version }}
              TARGET: ${{ inputs.target }}
          run: |
              version=${VERSION:-$(tr -d '[:space:]' < .github/rust-version)}
              rustup toolchain install "$version" --no-self-update --profile minimal --component clippy,rustfmt ${TARGET:+--target "$TARGET"}
              rustup default "$version"
