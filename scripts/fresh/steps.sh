#!/bin/sh
# What a new user does in a clone, and then the gate's setup. It installs globally, so only run.sh may start it.
set -u
failed=0 summary=""
step() {
  echo "test:fresh: $1"
  start=$(date +%s) verdict=passed
  sh -ec "$1" || verdict=FAILED failed=1
  summary="$summary$verdict after $(($(date +%s) - start)) s: $1
"
}

# First, and in a clone of its own, so that it has neither root nor any package that the other commands install.
step 'git clone --quiet . /home/user; cp /root/.npmrc /home/user; chown -R nobody /home/user; cd /home/user
  HOME=$PWD setpriv --reuid=nobody --regid=nogroup --clear-groups npm run test:unit'
step 'npm run demo'
step 'npm test'
install=$(sed -n "s|^\(npm install .*git+file://\)/path/to/skein$|\1$PWD|p" docs/reference/client.md)
step "cd /; ${install:?docs/reference/client.md has no installation from git}; skein lab up --nodes 1; skein lab down"
package=$(grep '^npm run package' README.md)
step "npm uninstall --global skein-workspace; ${package:?the README does not build the packages}; skein --version"
step 'sh scripts/setup.sh --full'
printf '\ntest:fresh: commit %s, npm %s\n%s' "$(git rev-parse --short HEAD)" "$(npm --version)" "$summary"
exit "$failed"
