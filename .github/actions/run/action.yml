name: run
description: Runs a script in .ci as root, which the tests need for packages and namespaces.
inputs:
  command:
    description: The shell command.
    required: true
runs:
  using: composite
  steps:
    - uses: actions/setup-node@v4
      with: { node-version: 26 }
    - uses: actions/setup-go@v5
      with: { go-version: stable, cache: false }
    - uses: actions/setup-python@v5
      with: { python-version: "3.13" }
    - run: rustup toolchain install stable --no-self-update --component clippy,rustfmt
      shell: bash
    - uses: mamba-org/setup-micromamba@v2
    - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" sh -c "$COMMAND"
      shell: bash
      env:
        COMMAND: ${{ inputs.command }}
