#!/bin/sh
# For the commands that install nothing. Without the setup, they would run the machine's Node, which may not read TypeScript.
[ -x node_modules/.bin/node ] && command -v clang >/dev/null 2>&1 && exit
echo "skein: this command needs clang and the project's npm packages, Node 26 among them. Run: sh scripts/setup.sh" >&2
exit 1
