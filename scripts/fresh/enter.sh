#!/bin/sh
# Makes ROOT the root of the namespaces of isolate.sh, and runs a command there with the environment of a new login.
# Usage: enter.sh ROOT CACHE DIRECTORY COMMAND...
set -eu
if [ $$ != 1 ]; then echo "enter.sh: run it through isolate.sh" >&2 && exit 2; fi
root=$1 cache=$2
shift 2
mount --bind "$root" "$root"
cd "$root"
mount -t proc proc proc
mount -t sysfs sysfs sys
mount -t tmpfs -o mode=755 tmpfs run
mkdir -m 1777 run/lock
# A copy, because packages change the owners of devices.
mount -t tmpfs -o mode=755 tmpfs dev
cp -a --one-file-system /dev/. dev
mount -t devpts -o newinstance,ptmxmode=0666,mode=620 devpts dev/pts
ln -sf pts/ptmx dev/ptmx
mount -t tmpfs tmpfs dev/shm

# The hierarchies of this machine, mounted again so that they begin at the namespace's group.
if [ ! -e /sys/fs/cgroup/cgroup.controllers ]; then
  mount -t tmpfs -o mode=755 tmpfs sys/fs/cgroup
  cp -a --one-file-system /sys/fs/cgroup/. sys/fs/cgroup
fi
awk '$3 ~ /^cgroup/ && $2 ~ /^\/sys\/fs\/cgroup/ { sub(/,release_agent=[^,]*/, "", $4); print $2, $3, $4 }' /proc/mounts |
  while read -r path type options; do mount -t "$type" -o "$options" "$type" ".$path"; done

mkdir -p root/.npm/_cacache
mount --bind "$cache/npm" root/.npm/_cacache
mount --bind "$cache/debs" var/cache/apt/archives

# Processes that enter a container see the root of the mount namespace, so a chroot would not do.
pivot_root . mnt
# This shell stays the first process, and collects the orphans.
exec /usr/bin/env -i HOME=/root PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin \
  /bin/sh -ec 'umount --lazy /mnt; cd "$0"; "$@" || exit' "$@"
