#!/bin/sh
# Makes the archive from which rented servers install what Skein needs, once. They have no way to Debian's.
set -eu
archive="$(dirname "$(readlink -f "$0")")/../../node_modules/.cache/rented"
[ ! -e "$archive" ] || exit 0
echo "skein setup: downloading containerd, runc and etcd-server to node_modules/.cache/rented"
rm -rf "$archive.new"
mkdir -p "$archive.new"
cd "$archive.new"
# apt's unprivileged user cannot write to a checkout.
apt-get -qq -o APT::Sandbox::User=root download containerd runc etcd-server
for package in *.deb; do
  dpkg-deb --field "$package"
  printf 'Filename: ./%s\nSize: %s\nSHA256: %s\n\n' "$package" "$(stat -c %s "$package")" "$(sha256sum <"$package" | cut -d ' ' -f 1)"
done >Packages
mv "$archive.new" "$archive"
