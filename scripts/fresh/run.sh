#!/bin/sh
# Tries this checkout's HEAD on a minimal Debian 12 with only git, npm and the libatomic1 that Node links. Usage: run.sh [COMMAND...]
# The command runs in the clone; the default is steps.sh. Only the base system and downloads are kept for the next run.
set -eu
cd "$(dirname "$0")/../.."
if [ "$(id -u)" != 0 ]; then echo "test:fresh: it makes namespaces, so run it as root" >&2 && exit 1; fi
sh scripts/setup.sh --fresh
[ $# != 0 ] || set -- sh scripts/fresh/steps.sh

cache=$PWD/node_modules/.cache/fresh
mkdir -p "$cache/debs/partial" "$cache/npm"
# apt locks its downloads, and would fail in one of two runs.
exec 9>"$cache/lock"
flock --nonblock 9 || { echo "test:fresh: another run uses $cache; wait for its end" >&2 && exit 1; }
mirror=$(sh scripts/debian-archive.sh mirror)
work=$(mktemp -d /var/tmp/skein-fresh-XXXXXX)
root=$work/root
child=""

groups() { find /sys/fs/cgroup -maxdepth 2 -type d -name "${work##*/}"; }
clean_up() {
  trap '' HUP INT TERM
  set +e
  # The end of a PID namespace's first process ends all others, and with them the mounts.
  [ -z "$child" ] || kill -KILL "$child"
  for _ in $(seq 300); do
    [ -n "$(groups)" ] || break
    for group in $(groups); do
      # With cgroup v1, a paused container does not act on SIGKILL.
      find "$group" -name freezer.state -exec sh -c 'echo THAWED >"$0"' {} \;
      find "$group" -depth -type d -exec rmdir {} + 2>/dev/null || sleep 0.1
    done
  done
  if [ -n "$(groups)" ]; then echo "test:fresh: processes are left in $(groups); then remove $work" >&2 && exit 1; fi
  # Nothing was ever mounted there in this mount namespace.
  rm -rf --one-file-system "$work" || exit 1
}
trap clean_up EXIT
trap 'exit 1' HUP INT TERM

# A shell delays its traps until a command in the foreground has ended.
isolated() {
  env --default-signal sh scripts/fresh/isolate.sh "${work##*/}" "$@" 9>&- &
  child=$! status=0
  wait "$child" || status=$?
  child=""
  return "$status"
}
inside() { isolated sh scripts/fresh/enter.sh "$root" "$cache" "$@"; }

# Gives the system this machine's way to Debian's and npm's packages: names, mirrors, proxies and certificates.
connect() {
  cp --remove-destination -L /etc/hosts /etc/resolv.conf "$root/etc"
  certificates=/etc/outer-certificates.pem
  for file in "${SSL_CERT_FILE:-/etc/ssl/certs/ca-certificates.crt}" "${NODE_EXTRA_CA_CERTS:-}" "$(npm config get cafile)"; do
    [ ! -f "$file" ] || cat "$file"
  done >"$root$certificates"
  {
    echo "deb $mirror bookworm main"
    apt-get indextargets --format 'deb $(REPO_URI) bookworm-security main' 'Label: Debian-Security' 'Component: main' |
      sed -n '/^deb http/ { p; q }'
  } >"$root/etc/apt/sources.list"
  {
    [ -z "${http_proxy:-}" ] || echo "Acquire::http::Proxy \"$http_proxy\";"
    [ -z "${https_proxy:-}" ] || echo "Acquire::https::Proxy \"$https_proxy\";"
    apt-config dump | sed -nE '/^Acquire::(https?::|Check-|Retries)/p'
    echo "Acquire::https::CaInfo \"$certificates\";"
    echo 'Acquire::Languages "none";'
  } >"$root/etc/apt/apt.conf.d/outer"
  {
    for key in registry proxy https-proxy noproxy; do echo "$key=$(npm config get $key)"; done | sed -E '/=(null)?$/d'
    [ -z "${https_proxy:-}" ] || echo "https-proxy=$https_proxy"
    echo "cafile=$certificates"
  } >"$root/root/.npmrc"
}

base=$cache/base-$(cksum <scripts/fresh/run.sh | cut -d' ' -f1).tar
if [ -e "$base" ]; then
  mkdir "$root"
  tar -xf "$base" -C "$root" --numeric-owner
  connect
else
  echo "test:fresh: installing a minimal Debian 12 with git and npm"
  proxy=${http_proxy:-$(apt-config dump --format '%v' Acquire::http::Proxy)}
  isolated env http_proxy="$proxy" debootstrap --variant=minbase --include=ca-certificates --cache-dir="$cache/debs" \
    bookworm "$root" "$mirror" >"$work/log" || { tail "$work/log" >&2 && exit 1; }
  # The system does not outlive a crash, so dpkg need not wait for the disk.
  echo force-unsafe-io >"$root/etc/dpkg/dpkg.cfg.d/unsafe-io"
  connect
  inside / sh -ec 'apt-get update -qq
    DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends git npm libatomic1 >/dev/null
    rm -r /var/lib/apt/lists/*'
  rm -f "$cache"/base-*
  tar -cf "$base.new" -C "$root" --numeric-owner --exclude='./var/cache/apt/archives/*.deb' .
  mv "$base.new" "$base"
fi

[ -z "$(git status --porcelain)" ] || echo "test:fresh: changes that are not committed are left out"
git -c advice.detachedHead=false clone --quiet --no-local --single-branch . "$root/root/skein"
inside /root/skein "$@"
