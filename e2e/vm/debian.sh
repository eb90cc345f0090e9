#!/bin/sh
# Installs a Debian release with its own kernel on a disk image for debian.ts. Usage: debian.sh bookworm|trixie
# Does so once, and again after changes of this script or of the package's dependencies. Takes a few minutes and 2 GB.
# `scripts/setup.sh --vm` installs the tools.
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
# The server has no way out, so apt finds the package's dependencies in its cache.
dependencies=$(sed -n '/^Depends: /{s///; s/ *[|(][^,]*//g; s/,//g; p}' "$control")
unshare --mount chroot "$tree" sh -ec '
  export DEBIAN_FRONTEND=noninteractive
  mount -t proc proc /proc
  echo MODULES=list >/etc/initramfs-tools/conf.d/modules
  printf "virtio_pci\nvirtio_blk\next4\n" >>/etc/initramfs-tools/modules
  apt-get install -y -q --no-install-recommends linux-image-amd64
  apt-get clean
  systemctl enable systemd-networkd systemd-network-generator commands
  apt-get install -y -q --no-install-recommends --download-only $0
  cd /tmp
  apt-get download "$1"
  # Only the client: dockerd would keep its socket.
  dpkg-deb --fsys-tarfile "$1"_*.deb | tar -x -C / ./usr/bin/docker
  rm "$1"_*.deb
' "$dependencies" "$client" >&2
cp -L "$tree/vmlinuz" "$tree/initrd.img" "$new"
truncate -s 8G "$new/disk"
mkfs.ext4 -q -d "$tree" "$new/disk"
rm -rf "$tree" "$image"
mv "$new" "$image"
