#!/bin/sh
# Installs the command skein with its own Node, or replaces it. It needs no root, and changes no other file.
set -eu
usage='Usage: sh install.sh [URL | DIRECTORY]   The argument names a copy of the directory that has this script.
SKEIN_PREFIX is the place for bin/skein and lib/skein-command: by default ~/.local, and /usr/local for root.'
published='@URL@'
archives='
@ARCHIVES@'

fail() { printf 'install.sh: %s\n' "$*" >&2 && exit 1; }
has() { command -v "$1" >/dev/null; }

# Sets origin, name and sum.
choose() {
  case "$(uname -s)-$(uname -m)" in
    Linux-x86_64) system=linux-x64 ;;
    Linux-aarch64 | Linux-arm64) system=linux-arm64 ;;
    Darwin-x86_64) system=darwin-x64 ;;
    Darwin-arm64) system=darwin-arm64 ;;
    *) fail "there is no archive for $(uname -sm). On Windows, unpack the zip file, or use WSL" ;;
  esac
  line=$(echo "$archives" | grep -- "-$system.tar.gz") || fail "this build has no archive for $system"
  sum=${line%% *} name=${line##* }
  origin=$published
  # A whole copy of the directory works without the internet.
  if [ -f "$0" ] && [ -f "$(dirname "$0")/$name" ]; then
    if [ -z "$origin" ] || ls "$(dirname "$0")"/SHA256SUMS "$(dirname "$0")"/skein_*.deb >/dev/null 2>&1; then origin=$(dirname "$0"); fi
  fi
  origin=${1:-$origin}
  case $origin in
    '') fail 'this script was built without an address. Give its directory: curl -fsSL URL/install.sh | sh -s URL' ;;
    https://* | http://localhost[:/]* | http://127.0.0.1[:/]* | 'http://[::1]'[:/]*) origin=${origin%/} ;;
    *://*) fail "cannot install from $origin: use https://, because the servers' package will come from there" ;;
    *) [ -d "$origin" ] || fail "$origin is no directory. $usage"
      origin=$(CDPATH='' cd -- "$origin" && pwd) ;;
  esac
}

fetch() {
  case $origin in /*) cp "$origin/$name" "$1"; return ;; esac
  echo "Downloading $origin/$name"
  if has curl; then curl -fsSL --connect-timeout 60 --speed-time 60 -o "$1" "$origin/$name"
  elif has wget; then wget -q -T 60 -O "$1" "$origin/$name"
  else fail 'install curl or wget'; fi
}

main() {
  case ${1:-} in -h | --help) echo "$usage" && return ;; esac
  choose "$@"
  if [ "$(id -u)" = 0 ]; then prefix=/usr/local; else prefix='~/.local'; fi
  prefix=${SKEIN_PREFIX:-$prefix}
  case $prefix in
    /*) ;;
    '~' | '~/'*) prefix=${HOME:?set it, or SKEIN_PREFIX}${prefix#?} ;;
    *) prefix=$PWD/$prefix ;;
  esac
  home=${prefix%/}/lib/skein-command link=${prefix%/}/bin/skein
  if [ -e "$link" ] && [ ! "$link" -ef "$home/bin/skein" ]; then
    fail "$link is from another installation. Remove that first, such as with: npm uninstall --global skein"
  fi
  if [ -z "${SKEIN_PREFIX:-}" ] && [ -e /usr/lib/skein/bin/skeind ]; then
    fail "this machine has Skein's Debian package, with the command. For a second one, set SKEIN_PREFIX"
  fi
  umask 022
  mkdir -p "$prefix/bin" "$prefix/lib" && work=$(mktemp -d "$home.XXXXXX") ||
    fail "cannot write to $prefix: set SKEIN_PREFIX to another directory"
  trap '[ -e "$home" ] || [ ! -e "$work/old" ] || mv "$work/old" "$home"; rm -rf "$work"' EXIT
  trap 'exit 1' HUP INT TERM

  fetch "$work/archive" || fail "cannot get $origin/$name. If there is a later release, use its install.sh"
  found=$(if has sha256sum; then sha256sum; else shasum -a 256; fi <"$work/archive")
  [ "${found%% *}" = "$sum" ] || fail "$origin/$name has a wrong checksum. Nothing was installed. Get this script again"
  tar -xzf "$work/archive" -C "$work"
  printf '%s\n' "$origin" >"$work/skein/origin"
  version=$("$work/skein/bin/skein" --version </dev/null) ||
    fail 'the command does not run here. It needs Linux with glibc 2.28, or macOS 13.5. Nothing was installed'
  [ ! -e "$home" ] || mv "$home" "$work/old"
  mv "$work/skein" "$home"
  ln -sfn "$home/bin/skein" "$link"

  printf '%s\n' "Installed $version as $link" "It will take the servers' package from $origin"
  [ "$(command -v skein)" -ef "$link" ] ||
    printf '%s\n  export PATH="%s:$PATH"\n' "To use it, run this line, and add it to your shell's profile:" "${link%/*}"
}

# On the last line, so that a download that was cut off does nothing.
main "$@"
