#!/bin/sh
# Builds the kernel of the test machines from Debian's sources: user-mode Linux, a real kernel that runs as a process.
# Usage: kernel.sh [VERSION]   6.12 (Debian 13, the default) or 6.1 (Debian 12). Prints the file. Builds it once: that takes
# 7 minutes on two idle processors, and 2 GB below node_modules/.cache until it is done. `scripts/setup.sh --vm` installs the
# tools.
set -eu
version=${1:-6.12}
here=$(dirname "$(readlink -f "$0")")
cache=$here/../../node_modules/.cache/vm
kernel=$cache/linux-$version
if [ ! -x "$kernel" ]; then
  case $version in
    6.1) release=bookworm ;;
    6.12) release=trixie ;;
    *) echo "no Debian release has kernel $version" >&2; exit 1 ;;
  esac
  work=$cache/build-$version
  sh "$here/../../scripts/debian-archive.sh" unpack "$release" "$work" "linux-source-$version"
  cd "$work"
  tar -xJf "usr/src/linux-source-$version.tar.xz"
  cd "linux-source-$version"
  make -s ARCH=um defconfig >&2
  cat "$here/kernel.config" >>.config
  make -s ARCH=um olddefconfig >&2
  make -s ARCH=um -j"$(nproc)" linux >&2
  strip -o "$kernel.new" linux
  mv "$kernel.new" "$kernel"
  rm -rf "$work"
fi
readlink -f "$kernel"
