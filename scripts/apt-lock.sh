# Other scripts read this one with ".". A new server runs apt by itself, and apt's DPkg::Lock::Timeout covers only one of its locks.

# Runs a command of apt, and repeats it for up to 30 minutes while another apt has a lock.
when_apt_is_free() {
  for attempt in $(seq 360); do
    # No pipe, because it would break under dpkg if this script is killed.
    errors="$(mktemp)" status=0
    (export LC_ALL=C && "$@") 2>"$errors" || status=$?
    held="$(sed -n 's/^E: \(Could not get lock\)/\1/p' "$errors")"
    [ -n "$held" ] || cat "$errors" >&2
    rm "$errors"
    [ -n "$held" ] || return "$status"
    [ "$attempt" != 1 ] || echo "skein setup: waiting up to 30 minutes for another apt: $held" >&2
    sleep 5
  done
  echo "skein setup: the other apt still runs after 30 minutes: $held. Let it end, and run this command again" >&2
  return 1
}
