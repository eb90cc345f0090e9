name: Run on Debian 12
description: Runs a command in the checkout, as root in a privileged container. The tests need Debian and root.

inputs:
  command:
    description: A command for sh
    required: true

runs:
  using: composite
  steps:
    - uses: actions/setup-node@v4
      with:
        node-version: 26
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
    # Overlay file systems cannot be nested, so their directories are volumes.
    - shell: bash
      env:
        COMMAND: ${{ inputs.command }}
      run: |
        node="$(dirname "$(dirname "$(command -v node)")")"
        docker run --rm --init --privileged --cgroupns=host --env CI=true --env COMMAND \
          --env SKEIN_PACKAGE_URL --env SKEIN_SIGNING_KEY \
          --volume "$PWD:/skein" --workdir /skein \
          --volume "$node:/opt/node:ro" --volume "$(command -v micromamba):/usr/local/bin/micromamba:ro" \
          --volume /lib/modules:/lib/modules:ro --volume /tmp --volume /var/tmp --volume /var/lib/skein-lab \
          debian:12 sh -ec '
            apt-get update -qq
            apt-get install -y -qq --no-install-recommends ca-certificates git libatomic1
            git config --global --add safe.directory "*"
            PATH="/opt/node/bin:$PATH" sh -c "$COMMAND"'
