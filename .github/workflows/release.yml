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
        with:
          command: .ci/release "$GITHUB_REF_NAME" --repository "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
      - uses: actions/cache/save@v6
        if: always()
        with:
          path: .git/passed-runs
          key: passed-runs-${{ github.sha }}-${{ github.run_id }}-${{ github.run_attempt }}
      - uses: actions/upload-artifact@v7
        with: { name: release, path: release, if-no-files-found: error }
  image:
    needs: build
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with: { persist-credentials: false }
      - uses: actions/download-artifact@v8
        with: { name: release, path: release }
      - run: sudo apt-get update && sudo apt-get install --yes podman
      - run: sudo .ci/image release --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
      - uses: actions/upload-artifact@v7
        with:
          name: image-${{ matrix.runner }}
          path: release/image-*.tar
          if-no-files-found: error
  # The other jobs run third-party code, so only this one may publish.
  publish:
    needs: image
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: write
      packages: write
      # npm trusts the workflow's identity, so there is no token to store.
      id-token: write
    steps:
      - uses: actions/checkout@v7
        with: { persist-credentials: false }
      - uses: actions/setup-node@v7
        with: { node-version: 26, package-manager-cache: false }
      - uses: actions/download-artifact@v8
        with: { path: release, merge-multiple: true }
      - name: Log in to the container registry
        run: |
          echo "$TOKEN" | podman login ghcr.io --username "$GITHUB_ACTOR" --password-stdin
          echo "$TOKEN" | helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin
        env:
          TOKEN: ${{ github.token }}
      # A published npm version cannot be replaced, so npm comes after the steps that can be undone.
      - run: .ci/publish release image "ghcr.io/${GITHUB_REPOSITORY_OWNER,,}"
      - run: .ci/publish release chart "ghcr.io/${GITHUB_REPOSITORY_OWNER,,}"
      - run: .ci/publish release npm https://registry.npmjs.org
      - run: .ci/publish release downloads "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
        env:
          GH_TOKEN: ${{ github.token }}
