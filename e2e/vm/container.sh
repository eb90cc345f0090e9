#!/bin/sh
# Boots a server that shares this machine's kernel: systemd as the first process in namespaces of its own. Its files are
# this machine's, with a layer on top that survives a reboot. Usage: container.sh DIRECTORY NAME [ROOT], in the server's
# network. With ROOT, it has those files instead, and no systemd.
set -e
directory=$1 name=$2
for hierarchy in $(awk '$3 ~ /^cgroup/ { print $2 }' /proc/mounts); do
  group=$hierarchy/$(basename "$directory")
  mkdir -p "$group"
  for file in cpuset.cpus cpuset.mems; do [ ! -e "$hierarchy/$file" ] || cat "$hierarchy/$file" >"$group/$file"; done
  echo $$ >"$group/cgroup.procs"
done
exec unshare --mount --pid --uts --ipc --cgroup --fork --kill-child --propagation private sh -ec '
  cd "$0"
  mkdir -p upper work root data
  mount -t overlay -o "lowerdir=${3:-/}",upperdir=upper,workdir=work overlay root
  cd root
  # Containers need a file system that is no overlay itself.
  if [ ! -e ../data/dpkg ]; then
    cp -a var/lib/dpkg ../data/
    # Services of this machine must not start, and Skein must not find an old configuration.
    rm -rf etc/systemd/system/*.wants etc/rc?.d/* etc/skein usr/sbin/policy-rc.d
    : >etc/fstab
  fi
  mount --bind ../data var/lib
  mount -t proc proc proc
  mount -t sysfs sysfs sys
  # Each boot has an ID of its own, as with a kernel of its own.
  cat /proc/sys/kernel/random/uuid >../boot_id
  mount --bind ../boot_id proc/sys/kernel/random/boot_id
  # systemd adds files to /dev.
  mount -t tmpfs -o mode=755 tmpfs dev
  for device in null zero full random urandom tty fuse; do touch dev/$device; mount --bind /dev/$device dev/$device; done
  mkdir dev/pts dev/shm
  mount -t devpts -o newinstance,ptmxmode=0666,mode=620 devpts dev/pts
  ln -s pts/ptmx dev/ptmx
  mount -t tmpfs tmpfs tmp
  mkdir tmp/share
  mount --bind ../share tmp/share
  hostname "$1"
  echo "$1" >etc/hostname
  # Processes that enter a container see the root of the mount namespace, so a chroot alone would not do.
  if [ -n "$3" ]; then
    mount -t tmpfs -o mode=755 tmpfs run
    grep " /sys/fs/cgroup" /proc/mounts | while read -r source place type options rest; do
      mount --mkdir -t $type -o $options $source ".$place"
    done
    pivot_root . mnt
    exec chroot . sh -ec "umount --lazy /mnt; touch /run/booted; exec tini -- sleep infinity"
  fi
  pivot_root . mnt
  exec chroot . sh -c "umount --lazy /mnt; exec env -i container=skein PATH=/usr/sbin:/usr/bin:/sbin:/bin \
    /lib/systemd/systemd systemd.unified_cgroup_hierarchy=$2 systemd.mask=systemd-udevd.service systemd.mask=systemd-sysctl.service \
    systemd.mask=tmp.mount systemd.unit=multi-user.target systemd.show_status=no"
' "$directory" "$name" "$([ -e /sys/fs/cgroup/cgroup.controllers ] && echo 1 || echo 0)" "${3:-}"
