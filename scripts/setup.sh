#!/bin/sh
# Installs what this project needs and the machine lacks: Debian packages (apt) and npm packages, Node 26 among them.
# Usage: scripts/setup.sh [--unit | --build | --package | --demo | --test | --full | --long | --bench | --fresh]   Says what it installs; installs nothing that is there.
set -eu
cd "$(dirname "$0")/.."
. scripts/apt-lock.sh
purpose="${1:---build}"
case "$purpose" in
  --unit | --build | --package | --demo | --test | --full | --long | --bench | --fresh) ;;
  *) echo "skein setup: unknown option '$purpose'; use --unit, --build, --package, --demo, --test, --full, --long, --bench or --fresh" >&2 && exit 2 ;;
esac

# Debian lacks these programs or versions, and micromamba, which installs them. Without it, e2e/support/conda.ts skips their tests.
case "$purpose" in
  --long) conda_packages="caddy=2 traefik=3 actionlint=1 docker-compose=5 tofu=1 rclone=1" ;;
  --full) conda_packages="caddy=2" ;;
  --bench) conda_packages="nomad=1" ;;
  *) conda_packages="" ;;
esac
from_conda=""
for package in $conda_packages; do
  program="${package%=*}"
  path="node_modules/.cache/conda/$program/bin/$program"
  if command -v micromamba >/dev/null 2>&1; then
    from_conda="$from_conda $package"
  elif [ ! -x "$path" ]; then
    echo "skein setup: micromamba is missing, so the tests that need $program will be skipped." >&2
    echo "skein setup: to run it, put micromamba on the PATH, or $program ${package#*=} at $path." >&2
  fi
done

# Compose v2: where Debian's package has it, and where this script unpacks it.
compose=/usr/libexec/docker/cli-plugins/docker-compose
compose_directory=node_modules/.cache/docker-compose

missing=""
need_command() { command -v "$1" >/dev/null 2>&1 || missing="$missing $2"; }
need_file() { for file in $1; do [ -e "$file" ] && return; done; missing="$missing $2"; }

need_command git git
# Node links it.
need_file "/usr/lib/*/libatomic.so.1" libatomic1
if [ "$purpose" = "--fresh" ]; then
  need_command debootstrap debootstrap
  need_file /usr/share/keyrings/debian-archive-keyring.gpg debian-archive-keyring
elif [ "$purpose" != "--unit" ]; then
  need_command clang clang
  need_file "/usr/include/linux/bpf.h" linux-libc-dev
fi
case "$purpose" in --package | --test | --full | --long)
  need_command zip zip
  need_command gpg gpg
  need_command gpg-agent gpg-agent
  ;;
esac
[ "$purpose" != "--package" ] || purpose=--build
if [ "$purpose" != "--unit" ] && [ "$purpose" != "--build" ] && [ "$purpose" != "--fresh" ]; then
  need_command containerd containerd
  need_command runc runc
  need_command docker docker.io
  need_command busybox busybox-static
  need_command nsenter util-linux
  need_file "/usr/lib/*/libnftables.so.1" libnftables1
  need_file "/etc/ssl/certs/ca-certificates.crt" ca-certificates
  need_command etcd etcd-server
fi
if [ "$purpose" = "--bench" ]; then
  need_command dockerd docker.io
  need_command iptables iptables
  need_command ip iproute2
  need_command gcc gcc
  need_file /usr/include/stdio.h libc6-dev
  need_command nginx nginx
  need_command wrk wrk
  need_command docker-registry docker-registry
  need_command perldoc perl
  need_command ethtool ethtool
fi
if [ "$purpose" = "--long" ]; then
  need_command lintian lintian
  need_command tshark tshark
  need_command iperf3 iperf3
  need_command sudo sudo
  need_command patchelf patchelf
  need_file /usr/sbin/cron cron
  need_file /usr/sbin/netdata netdata-core
  need_file /usr/lib/netdata/plugins.d/cgroup-name.sh netdata-plugins-bash
  # They make and run test machines.
  need_command qemu-system-x86_64 qemu-system-x86
  need_command depmod kmod
  need_file /usr/sbin/rpc.nfsd nfs-kernel-server
  need_command debootstrap debootstrap
  need_command mkfs.ext4 e2fsprogs
  need_command qemu-system-aarch64 qemu-system-arm
  purpose=--full is_long=yes
fi
if [ "$purpose" = "--full" ]; then
  need_file "/usr/lib/postgresql/*/bin/initdb" postgresql
  need_command pebble pebble
  need_command faketime faketime
  need_command restic restic
  need_command fusermount3 fuse3
  need_command rclone rclone
  need_command bindfs bindfs
  need_command keepalived keepalived
  need_command haproxy haproxy
  need_command ethtool ethtool
  need_command avahi-daemon avahi-daemon
  need_command redis-cli redis-tools
  need_file /usr/sbin/sshd openssh-server
  need_command ssh openssh-client
  need_command wget wget
  need_file /lib/systemd/systemd-journald systemd
fi
if [ "$purpose" = "--test" ] || [ "$purpose" = "--full" ]; then
  need_command dockerd docker.io
  need_file /sbin/apparmor_parser apparmor
  need_command pgrep procps
  need_command objdump binutils
  need_command rsync rsync
  need_command python3 python3
  need_command tcpdump tcpdump
  need_command ip iproute2
  need_command iptables iptables
  need_command nft nftables
  need_command openssl openssl
  need_command curl curl
  need_command jq jq
  need_command xz xz-utils
  need_command bzip2 bzip2
  need_command man man-db
  need_file /etc/protocols netbase
  need_command dig bind9-dnsutils
  need_command buildah buildah
  need_command nginx nginx
  need_command redis-server redis-server
  need_command beanstalkd beanstalkd
  need_command docker-registry docker-registry
  need_command promtool prometheus
  need_command chromium chromium
  need_file "$compose $compose_directory$compose" docker-compose
fi

# Keeps packages from starting daemons: Skein starts its own and dockerd would take the networks.
policy=/usr/sbin/policy-rc.d
policy_text="# Written by Skein's scripts/setup.sh while it installs packages"
# A run that was killed leaves it behind, and no package could start its daemon any more. One that goes on has it locked.
if [ "$(id -u)" = 0 ] && grep -qsxF "$policy_text" "$policy"; then flock --nonblock -E 0 "$policy" rm "$policy"; fi
# In a subshell, whose end removes the policy.
install_packages() (
  if [ ! -e "$policy" ]; then
    trap 'rm -f "$policy"' EXIT
    trap 'exit 1' HUP INT TERM
    printf '#!/bin/sh\n%s\nexit 101\n' "$policy_text" >"$policy"
    chmod 0755 "$policy"
    exec 9<"$policy" && flock 9
  fi
  # Without "exit", dash skips the traps if a signal arrives here.
  DEBIAN_FRONTEND=noninteractive DEBCONF_NOWARNINGS=yes apt-get install -y -qq --no-install-recommends "$@" >/dev/null || exit
)

apt_version() { LC_ALL=C apt-cache policy "$1" 2>/dev/null | sed -n 's/^  Candidate: \([^(]\)/\1/p'; }
if [ -n "$missing" ]; then
  if [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null 2>&1; then when_apt_is_free apt-get update -qq; fi
  wanted="$(printf '%s\n' $missing | sort -u)"
  missing=""
  for package in $wanted; do
    case "$package" in
      # Debian 13 has the client in a package of its own.
      docker.io) [ -z "$(apt_version docker-cli)" ] || package="docker.io docker-cli" ;;
      # Debian 12 has version 1, a different program. There, the end of this script provides version 2.
      docker-compose) case "$(apt_version docker-compose)" in 2.*) ;; *) continue ;; esac ;;
    esac
    missing="$missing $package"
  done
fi
if [ -n "$missing" ]; then
  if [ "$(id -u)" != 0 ] || ! command -v apt-get >/dev/null 2>&1; then
    echo "skein setup: missing Debian packages:$missing" >&2
    echo "skein setup: install them as root with: apt-get install --no-install-recommends$missing" >&2
    exit 1
  fi
  echo "skein setup: installing Debian packages:$missing"
  # This waits without the policy, which would also keep the other apt from starting daemons.
  when_apt_is_free apt-get check -qq
  # shellcheck disable=SC2086 # a list of package names
  when_apt_is_free install_packages $missing
  # Skein and its tests start these programs themselves. Debian's services would start with the next boot.
  for service in etcd prometheus postgresql keepalived haproxy avahi-daemon ssh; do
    case "$missing" in
      *"$service"*) if command -v systemctl >/dev/null 2>&1; then systemctl disable --quiet "$service.service"; fi ;;
    esac
  done
fi
# The rest is installed in the fresh system.
[ "$purpose" != "--fresh" ] || exit 0

lock="$(sha256sum package-lock.json | cut -d' ' -f1)"
if [ ! -x node_modules/.bin/node ] || [ "$(cat node_modules/.skein-lock 2>/dev/null || true)" != "$lock" ]; then
  echo "skein setup: installing npm packages (Node 26 among them)"
  # Without --loglevel, npm warns for each package that the machine's own Node is too old. The project brings Node 26.
  npm ci --ignore-scripts --no-audit --no-fund --loglevel=error
  printf '%s\n' "$lock" >node_modules/.skein-lock
fi

# Unpacks packages of another Debian release below node_modules/.cache, once.
# Arguments: the release, the directory's name, and the packages.
unpack() {
  release="$1" directory="node_modules/.cache/$2"
  shift 2
  [ ! -e "$directory" ] || return 0
  echo "skein setup: unpacking $* of Debian $release in $directory"
  sh scripts/debian-archive.sh unpack "$release" "$directory" "$@"
}
client_version() { PATH="node_modules/.bin:$PATH" docker --version | awk -F '[ .]' '{ version = $3 } END { print version + 0 }'; }
if [ "$purpose" = "--test" ] || [ "$purpose" = "--full" ]; then
  [ -x "$compose" ] || unpack trixie docker-compose docker-compose
  unpack trixie docker-buildx docker-buildx
  # The tests expect the flags and messages of version 28. npm puts node_modules/.bin first on the PATH.
  if [ "$(client_version)" -lt 28 ]; then
    unpack unstable docker-cli docker-cli
    ln -sf ../.cache/docker-cli/usr/bin/docker node_modules/.bin/docker
  fi
  # Debian 12's dockerd is too old to compare Skein with.
  unpack trixie dockerd docker.io containerd
fi
# One test needs the client that people install today (e2e/support/current-client.ts). Even Debian unstable may have an older one.
if [ "$purpose" = "--full" ] && [ "$(client_version)" -lt 29 ]; then
  if command -v micromamba >/dev/null 2>&1; then
    from_conda="$from_conda docker=29"
  elif [ ! -x node_modules/.cache/conda/docker/bin/docker ]; then
    echo "skein setup: Docker's client $(client_version) is too old for e2e/core/current-client.test.ts, which will fail." >&2
    echo "skein setup: put version 29 on the PATH, or micromamba, with which this script installs it." >&2
  fi
fi
if [ "$purpose" = "--full" ] || [ "$purpose" = "--bench" ]; then
  # The newest dockerd that Debian has, for the benchmark and the tests of "skein migrate".
  unpack unstable dockerd-unstable docker.io containerd
fi
if [ -n "${is_long:-}" ]; then
  # Only test servers install these: on this machine, they would restart services and filter packets.
  downloads="$PWD/node_modules/.cache/neighbours"
  if [ ! -e "$downloads" ]; then
    echo "skein setup: downloading firewalld and needrestart to $downloads"
    mkdir -p "$downloads.new/partial"
    when_apt_is_free apt-get update -qq
    when_apt_is_free apt-get install -y -qq --download-only --reinstall --no-install-recommends \
      -o Dir::Cache::archives="$downloads.new" -o APT::Sandbox::User=root firewalld needrestart >/dev/null
    mv "$downloads.new" "$downloads"
  fi
  sh e2e/vm/stock-kernel.sh
  sh e2e/vm/rented.sh
  sh e2e/vm/cloud-image.sh
  # The tutorial's application.
  unpack trixie miniflux miniflux
fi
for package in $from_conda; do
  program="${package%=*}"
  prefix="node_modules/.cache/conda/$program"
  [ ! -x "$prefix/bin/$program" ] || continue
  echo "skein setup: installing conda-forge's $program in $prefix"
  case "$program" in
    tofu) set -- "open$package" terraform-provider-docker=4 ;;
    docker) set -- "docker-cli=${package#*=}" ;;
    *) set -- "$package" ;;
  esac
  micromamba create --quiet --yes --prefix "$PWD/$prefix" --override-channels --channel conda-forge "$@" >/dev/null
done
version="$(node_modules/.bin/node --version)"
echo "skein setup: ready (node $version)"
