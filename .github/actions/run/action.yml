name: run
description: Runs a script in .ci as root, which the tests need for packages and namespaces.
inputs:
  command:
    description: The shell command.
    required: true
runs:
  using: composite
  steps:
    - uses: actions/setup-node@v7
      with: { node-version: 26 }
    - uses: actions/setup-go@v7
      with: { go-version: stable, cache: false }
    - uses: actions/setup-python@v7
      with: { python-version: "3.13" }
    - run: rustup toolchain install stable --no-self-update --component clippy,rustfmt
      shell: bash
    - uses: mamba-org/setup-micromamba@v3
    # Ubuntu has no package with Chromium's headless shell, so the tests use the runner's Chrome.
    - run: sudo ln -s "$(command -v google-chrome)" /usr/bin/chromium-headless-shell
      shell: bash
    - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" sh -c "$COMMAND"
      shell: bash
      env:
        COMMAND: ${{ inputs.command }}
