#!/bin/sh
# Unpacks Debian 13's kernel for stock-kernel.ts, and makes a RAM disk that mounts this machine's files. Does so once, and
# again after changes of this script. `scripts/setup.sh --long` installs the tools.
set -eu
here=$(dirname "$(readlink -f "$0")")
root=$here/../..
kernel=$root/node_modules/.cache/vm/stock-kernel
if cat "$0" "$here/ram-disk.sh" | cmp -s - "$kernel/made-by"; then exit; fi

package=$(sh "$root/scripts/debian-archive.sh" kernel trixie)
version=${package#linux-image-}
echo "skein setup: unpacking Debian 13's $package"
sh "$root/scripts/debian-archive.sh" unpack trixie "$kernel" "$package"
sh "$here/ram-disk.sh" "$kernel" "$version" "$(command -v busybox)"
cat "$0" "$here/ram-disk.sh" >"$kernel/made-by"
