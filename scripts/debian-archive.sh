#!/bin/sh
# Gets packages of any Debian release without installing them, from the mirror and through the proxy that this machine's
# apt uses. apt checks their signatures. Its own lists and settings stay as they are.
# Usage: debian-archive.sh mirror                                prints the mirror's URL
#        debian-archive.sh unpack RELEASE DIRECTORY PACKAGE...   DIRECTORY appears when it is complete
#        debian-archive.sh system RELEASE DIRECTORY PACKAGE...   the same, with all that the packages depend on
#        debian-archive.sh kernel RELEASE                        prints the name of the release's kernel package
# RELEASE can name another architecture: trixie/arm64.
set -eu
. "$(dirname "$0")/apt-lock.sh"

# The security archive and backports have other labels.
archives() { apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' 'Component: main' 'Created-By: Packages'; }

# Prints apt's name for Debian's archive. It can be a list of mirrors.
archive() {
  [ -n "$(archives)" ] || when_apt_is_free apt-get update -qq >&2
  archives | grep -m 1 -v '^cdrom:' || {
    echo "skein setup: apt has no source for Debian's archive; add one to /etc/apt/sources.list" >&2
    exit 1
  }
}

# Points apt at the lists of one release. They are renewed each time, because point releases replace files.
use_release() {
  case "$1" in */*) architecture="${1#*/}" ;; *) architecture="$(dpkg --print-architecture)" ;; esac
  work="$(dirname "$(readlink -f "$0")")/../node_modules/.cache/apt/$1"
  source="$(archive)"
  mkdir -p "$work/lists/partial" "$work/archives/partial"
  echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg target=Packages] $source ${1%/*} main" >"$work/sources.list"
  when_apt_is_free with_release apt-get -qq --error-on=any update >&2
}

# apt's unprivileged user cannot write to a checkout.
with_release() {
  "$@" -o Dir::Etc::SourceList="$work/sources.list" -o Dir::Etc::SourceParts=/dev/null -o APT::Default-Release= \
    -o Dir::Etc::Preferences=/dev/null -o Dir::Etc::PreferencesParts=/dev/null -o APT::Sandbox::User=root \
    -o Dir::State::Lists="$work/lists" -o Dir::State::Status=/dev/null -o Dir::Cache="$work" \
    -o APT::Architecture="$architecture" -o APT::Architectures="$architecture"
}

case "${1:-}" in
  mirror)
    source="$(archive)"
    list="${source#mirror+file:}"
    # Debian's cloud images keep their mirrors in a file.
    if [ "$list" = "$source" ]; then echo "$source"; else awk '/^[a-z]/ { print $1; exit }' "${list%/}"; fi
    ;;
  kernel)
    use_release "$2"
    with_release apt-cache depends "linux-image-$architecture" | grep -m 1 -o 'linux-image-[0-9][^ ]*'
    ;;
  unpack | system)
    use_release "$2"
    action="$1" directory="$3"
    shift 3
    rm -rf "$directory" "$directory.new"
    mkdir -p "$directory.new"
    if [ "$action" = system ]; then
      plan="$(with_release apt-get --simulate --no-install-recommends install "$@")"
      # shellcheck disable=SC2046 # a list of package names
      set -- $(echo "$plan" | awk '$1 == "Inst" { print $2 }')
      for folder in bin lib lib64 sbin; do mkdir -p "$directory.new/usr/$folder" && ln -s "usr/$folder" "$directory.new/$folder"; done
    fi
    (cd "$directory.new" && with_release apt-get -qq download "$@" >&2)
    for package in "$directory.new"/*.deb; do
      dpkg-deb --fsys-tarfile "$package" >"$package.tar"
      tar --extract --keep-directory-symlink --file "$package.tar" --directory "$directory.new"
      rm "$package" "$package.tar"
    done
    mv "$directory.new" "$directory"
    ;;
  *) echo "debian-archive.sh: unknown command '${1:-}'; use mirror, unpack, system or kernel" >&2 && exit 2 ;;
esac
