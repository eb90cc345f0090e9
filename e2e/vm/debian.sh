#!/bin/sh
# Installs a Debian release with its own kernel on a disk image for debian.ts. Usage: debian.sh bookworm|trixie
# Does so once, and again after changes of this script or of the package's dependencies. Takes a few minutes and 2 GB.
# `scripts/setup.sh --long` installs the tools.
set -eu
release=$1
here=$(dirname "$(readlink -f "$0")")
control=$here/../../packaging/debian/control
cache=$here/../../node_modules/.cache/vm
image=$cache/$release
if [ "$image" -nt "$0" ] && [ "$image" -nt "$control" ]; then exit; fi

case $release in
  bookworm) client=docker.io ;;
  *) client=docker-cli ;;
esac
new=$cache/$release.new
tree=$new/tree
rm -rf "$new"
mkdir -p "$new"
tools=systemd-sysv,udev,initramfs-tools,iproute2,nftables,busybox-static
mirror=$(sh "$here/../../scripts/debian-archive.sh" mirror)
debootstrap --variant=minbase --include=$tools "$release" "$tree" "$mirror" >&2

echo 'share /tmp/share 9p trans=virtio,version=9p2000.L,msize=524288 0 0' >"$tree/etc/fstab"
# The addresses of ethernet.ts. With `ip=` on the kernel's command line, Debian 13's initramfs would wait three minutes for eth0.
for number in 1 2; do
  printf '[Match]\nHost=node%s\nName=eth0\n[Network]\nAddress=10.99.0.%s/24\n' $number $number >"$tree/etc/systemd/network/node$number.network"
done
# After the boot, so that the first command finds a server that is ready.
cat >"$tree/etc/systemd/system/commands.service" <<'EOF'
[Unit]
After=multi-user.target
[Service]
ExecStart=/bin/sh /tmp/share/commands.sh
Environment=HOME=/root
StandardInput=tty
StandardOutput=tty
TTYPath=/dev/ttyS0
[Install]
WantedBy=multi-user.target
EOF
# The server has no way out, so the disk has the package's dependencies, and no lists of packages, which an emulated
# processor would read at each call of apt.
dependencies=$(sed -n '/^Depends: /{s///; s/ *[|(][^,]*//g; s/,//g; p}' "$control")
unshare --mount chroot "$tree" sh -ec '
  export DEBIAN_FRONTEND=noninteractive
  mount -t proc proc /proc
  echo MODULES=list >/etc/initramfs-tools/conf.d/modules
  printf "virtio_pci\nvirtio_blk\next4\n" >>/etc/initramfs-tools/modules
  apt-get install -y -q --no-install-recommends linux-image-amd64 openssh-server etcd-server $0
  systemctl disable ssh etcd
  systemctl enable systemd-networkd commands
  cd /tmp
  apt-get download "$1"
  # Only the client: dockerd would keep its socket.
  dpkg-deb --fsys-tarfile "$1"_*.deb | tar -x -C / ./usr/bin/docker
  rm "$1"_*.deb
  apt-get clean
  rm -r /var/lib/apt/lists/*
  # Otherwise, the first boot of Debian 13 rebuilds the caches that the packages have just built.
  [ ! -e /lib/systemd/systemd-update-done ] || /lib/systemd/systemd-update-done
' "$dependencies" "$client" >&2
cp -L "$tree/vmlinuz" "$tree/initrd.img" "$new"
truncate -s 8G "$new/disk"
mkfs.ext4 -q -d "$tree" "$new/disk"
rm -rf "$tree" "$image"
mv "$new" "$image"
