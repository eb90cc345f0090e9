#!/bin/sh
# Gets the programs of cloud-image.ts, once: ufw, systemd-resolved, and Debian unstable's rust-coreutils and sudo-rs.
set -eu
root="$(dirname "$(readlink -f "$0")")/../.."
parts="$root/node_modules/.cache/cloud-image"
[ ! -e "$parts" ] || exit 0
echo "skein setup: downloading ufw, systemd-resolved, rust-coreutils and sudo-rs to node_modules/.cache/cloud-image"
rm -rf "$parts.new"
sh "$root/scripts/debian-archive.sh" system unstable "$parts.new/unstable" rust-coreutils sudo-rs
cd "$parts.new"
# The two programs keep their own libraries. A wrapper would not do, because sudo is setuid.
mkdir -p opt/unstable/bin
cp -a unstable/usr/lib/*-linux-gnu opt/unstable/lib
rm -rf opt/unstable/lib/gconv opt/unstable/lib/perl* opt/unstable/lib/security
cp -L "$(find unstable/usr -name coreutils ! -type d | head -n 1)" "$(find unstable/usr/lib/cargo -name sudo ! -type d)" opt/unstable/bin/
for program in opt/unstable/bin/*; do
  patchelf --set-interpreter "/$(echo opt/unstable/lib/ld-linux*)" "$program"
  patchelf --force-rpath --set-rpath /opt/unstable/lib "$program"
done
chmod 4755 opt/unstable/bin/sudo
tar -cf unstable.tar opt
rm -rf opt unstable
# apt's unprivileged user cannot write to a checkout.
apt-get -qq -o APT::Sandbox::User=root download ufw systemd-resolved
cd ..
mv "$parts.new" "$parts"
