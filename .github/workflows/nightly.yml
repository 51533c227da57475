name: nightly
on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  nightly:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v7
        with: { fetch-depth: 0, persist-credentials: false }
      # The record lets a job continue the nightly run of an earlier job on the same commit.
      - uses: actions/cache/restore@v6
        with:
          path: .git/passed-runs
          key: passed-runs-${{ github.sha }}-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: passed-runs-${{ github.sha }}-
      - uses: ./.github/actions/run
        timeout-minutes: 345
        with: { command: .ci/nightly }
      - uses: actions/cache/save@v6
        if: always()
        with:
          path: .git/passed-runs
          key: passed-runs-${{ github.sha }}-${{ github.run_id }}-${{ github.run_attempt }}
