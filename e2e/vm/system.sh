#!/bin/sh
# Unpacks the files of a Debian release with what Skein's package depends on. Usage: system.sh RELEASE[/arm64] [laptop]
# A laptop gets only curl and ssh instead.
# Does so once, and again after changes of this script or of the dependencies. No script of a package runs, so the release
# may be for another processor. Then it gets its own kernel, too.
set -eu
release=$1
here=$(dirname "$(readlink -f "$0")")
archive=$here/../../scripts/debian-archive.sh
control=$here/../../packaging/debian/control
system=$here/../../node_modules/.cache/vm/system-$(echo "$release" | tr / -)${2:+-$2}
recipe=$(cat "$0" "$here/ram-disk.sh" "$control" | sha256sum)
if [ "$(cat "$system/made-by" 2>/dev/null)" = "$recipe" ]; then exit; fi

dependencies=$(sed -n '/^Depends: /{s///; s/ *[|(][^,]*//g; s/,//g; p}' "$control")
[ -z "${2:-}" ] || dependencies="apt curl openssh-client"
essential="base-files base-passwd bash coreutils dash diffutils dpkg findutils grep gzip hostname libc-bin mount sed tar util-linux"
kernel=
case $release in */*) kernel=$(sh "$archive" kernel "$release") ;; esac
# shellcheck disable=SC2086 # lists of package names
sh "$archive" system "$release" "$system" $dependencies $essential busybox-static iproute2 kmod tini
cd "$system"
cp usr/share/base-passwd/passwd.master etc/passwd
cp usr/share/base-passwd/group.master etc/group
mkdir -p mnt var/lib/dpkg/info var/lib/dpkg/updates
[ -L var/run ] || { rm -rf var/run && ln -s ../run var/run; }
[ -e bin/sh ] || ln -s dash bin/sh
echo '127.0.0.1 localhost' >etc/hosts
: >etc/resolv.conf
if [ -n "$kernel" ]; then
  sh "$archive" unpack "$release" "$system/kernel" "$kernel"
  sh "$here/ram-disk.sh" "$system/kernel" "${kernel#linux-image-}" "$system/bin/busybox"
fi
echo "$recipe" >made-by
