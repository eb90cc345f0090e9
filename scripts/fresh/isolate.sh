#!/bin/sh
# Runs a command with mounts, processes and control groups of its own, on this machine's network. All of its processes end
# with this one. Usage: isolate.sh GROUP COMMAND...   The caller removes GROUP from each hierarchy of control groups.
set -eu
name=$1
shift
unified=""
for hierarchy in $(awk '$3 ~ /^cgroup/ && $2 ~ /^\/sys\/fs\/cgroup/ { print $2 }' /proc/mounts); do
  group=$hierarchy/$name
  mkdir -p "$group"
  for file in cpuset.cpus cpuset.mems; do [ ! -e "$hierarchy/$file" ] || cat "$hierarchy/$file" >"$group/$file"; done
  echo $$ >"$group/cgroup.procs"
  [ ! -e "$group/cgroup.controllers" ] || unified=$group
done
# In version 2, only a group without processes can give controllers to its children.
exec unshare --cgroup sh -ec '
  if [ -n "$0" ]; then mkdir -p "$0/init" && echo $$ >"$0/init/cgroup.procs"; fi
  exec unshare --mount --pid --uts --ipc --fork --kill-child --mount-proc --propagation private "$@"
' "$unified" "$@"
