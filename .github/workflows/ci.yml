name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  run:
    name: ${{ matrix.name }}
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        include:
          - { name: checks, command: sh scripts/setup.sh && npm run check }
          - { name: quick tests, command: npm test }
          - { name: full tests, command: npm run test:full }
          - { name: fresh machine, command: npm run test:fresh }
          - { name: packages, command: npm run test:packages && npm run package }
    steps:
      - uses: actions/checkout@v4
        with:
          # The upgrade tests build the released commits.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v4
        with:
          node-version: 24
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      # The tests need Debian and root. Overlay file systems cannot be nested, so their directories are volumes.
      - name: Run on Debian 12
        env:
          COMMAND: ${{ matrix.command }}
        run: |
          node="$(dirname "$(dirname "$(command -v node)")")"
          docker run --rm --init --privileged --cgroupns=host --env CI=true --env COMMAND \
            --volume "$PWD:/skein" --workdir /skein \
            --volume "$node:/opt/node:ro" --volume "$(command -v micromamba):/usr/local/bin/micromamba:ro" \
            --volume /lib/modules:/lib/modules:ro --volume /tmp --volume /var/tmp --volume /var/lib/skein-lab \
            debian:12 sh -ec '
              apt-get update -qq
              apt-get install -y -qq --no-install-recommends ca-certificates git
              git config --global --add safe.directory "*"
              PATH="/opt/node/bin:$PATH" sh -c "$COMMAND"'
      - uses: actions/upload-artifact@v4
        if: matrix.name == 'packages'
        with:
          name: packages
          path: dist/*.deb
          if-no-files-found: error
