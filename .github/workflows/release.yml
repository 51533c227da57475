name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v4
        with: { fetch-depth: 0, persist-credentials: false }
      # The record lets a job continue the nightly run of an earlier job on the same commit.
      - uses: actions/cache/restore@v4
        with:
          path: .git/passed-runs
          key: passed-runs-${{ github.sha }}-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: passed-runs-${{ github.sha }}-
      - uses: ./.github/actions/run
        timeout-minutes: 345
        with: { command: '.ci/release "$GITHUB_REF_NAME"' }
      - uses: actions/cache/save@v4
        if: always()
        with:
          path: .git/passed-runs
          key: passed-runs-${{ github.sha }}-${{ github.run_id }}-${{ github.run_attempt }}
      - uses: actions/upload-artifact@v4
        with: { name: release, path: release, if-no-files-found: error }
  # The tests run third-party code, so only this job may write to the repository.
  publish:
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with: { name: release, path: release }
      - run: gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --verify-tag --notes "See CHANGELOG.md." release/*
        env:
          GH_TOKEN: ${{ github.token }}
