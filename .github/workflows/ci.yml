name: CI

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
  schedule:
    - cron: "17 1 * * *"

permissions:
  contents: read

# The event is in the group, so that a push does not cancel the nightly run.
concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  unit:
    name: unit tests
    if: github.event_name != 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - run: npm run test:unit
      - uses: actions/upload-artifact@v4
        if: failure() || cancelled()
        with:
          name: test-output-${{ github.job }}-${{ github.run_attempt }}
          path: test-output/
          if-no-files-found: ignore

  gate:
    name: ${{ matrix.name }}
    if: github.event_name != 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        include:
          - { name: checks, command: sh scripts/setup.sh && npm run check }
          - { name: quick tests, command: npm test }
          - { name: full tests, command: npm run test:full }
    steps:
      - uses: actions/checkout@v4
        with:
          # The upgrade tests build the released commits.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/debian
        with:
          command: ${{ matrix.command }}
      - uses: actions/upload-artifact@v4
        if: failure() || cancelled()
        with:
          name: test-output-${{ github.job }}-${{ strategy.job-index }}-${{ github.run_attempt }}
          path: test-output/
          if-no-files-found: ignore

  nightly:
    name: ${{ matrix.command }}
    if: github.event_name == 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        command:
          - npm run test:long e2e/core
          - npm run test:long e2e/dockerd
          - npm run test:long e2e/faults
          - npm run test:long e2e/upgrade
          - npm run test:long e2e/vm
          - npm run test:long packages/
          - npm run test:fresh
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/debian
        with:
          command: ${{ matrix.command }}
      - uses: actions/upload-artifact@v4
        if: failure() || cancelled()
        with:
          name: test-output-${{ github.job }}-${{ strategy.job-index }}-${{ github.run_attempt }}
          path: test-output/
          if-no-files-found: ignore

  audit:
    name: audit of the dependencies
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - run: npm audit --audit-level=moderate

  packages:
    if: github.ref_type == 'tag'
    needs: [unit, gate, audit]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
        with:
          # A package's version counts the commits.
          fetch-depth: 0
          persist-credentials: false
      - name: Check that the tag is the version
        run: |
          version="$(jq -r .version packages/skein/package.json)"
          if [ "$GITHUB_REF_NAME" != "v$version" ] || [[ "$version" == *-dev ]]; then
            echo "$GITHUB_REF_NAME cannot release version $version: see docs/internals/releasing.md" >&2
            exit 1
          fi
      - uses: ./.github/actions/debian
        with:
          command: sh scripts/setup.sh --package && npm run check:proxy && npm run build
      # A step of its own, so that the tools of the build do not get the key.
      - uses: ./.github/actions/debian
        env:
          SKEIN_PACKAGE_URL: ${{ github.server_url }}/${{ github.repository }}/releases/latest/download
          SKEIN_SIGNING_KEY: ${{ secrets.SKEIN_SIGNING_KEY }}
        with:
          command: >-
            : "${SKEIN_SIGNING_KEY:?add this secret, as docs/internals/releasing.md describes}" &&
            env -u SKEIN_SIGNING_KEY sh scripts/setup.sh --package &&
            node --conditions=source packaging/build.ts
      - uses: actions/upload-artifact@v4
        with:
          name: packages
          path: dist/
          if-no-files-found: error

  # A job of its own, so that no dependency's code runs with the right to write.
  release:
    needs: packages
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: packages
      - env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          sha256sum --check SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --verify-tag --title "Skein ${GITHUB_REF_NAME#v}" \
            --notes "See the [changelog]($GITHUB_SERVER_URL/$GH_REPO/blob/$GITHUB_REF_NAME/CHANGELOG.md)." ./*
