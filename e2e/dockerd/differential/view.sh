# Prints what a process sees of its container, as lines `aspect: fact`.
show() { aspect=$1; shift; "$@" 2>&1 | sed "s|^|$aspect: |"; }
cd /proc/self || exit 1

# Mount point, options, propagation, type, and the options of file systems that the engine creates.
show mounts awk '{ for (i = 7; $i != "-"; i++) { sub(/:.*/, "", $i); $6 = $6 "," $i }
  print $5, $6, $(i + 1), ($(i + 1) ~ /^(tmpfs|devpts)$/ && $4 == "/" ? $(i + 3) : "") }' mountinfo
show status grep -E '^(Cap|Seccomp|NoNewPrivs|Uid|Gid|Groups|Umask|SigIgn|SigBlk|Cpus_allowed_list)' status
show status grep -H . oom_score_adj
show limits cat limits
show environment xargs -0 -n 1 -a environ
show process sh -c "echo directory $OLDPWD, host \$(hostname), domain \$(cat /proc/sys/kernel/domainname)"
show process sh -c 'echo first $(cat /proc/1/comm), files $(ls /proc/self/fd)'
show devices find /dev -maxdepth 2 -exec stat -c '%N %A %u:%g %t:%T' {} +
show files stat -c '%n %A %u:%g' / /.dockerenv /etc/* /run/secrets/* /data /scratch /settings
for file in hosts hostname resolv.conf; do show "/etc/$file" grep -v '^#' "/etc/$file"; done
show links readlink /etc/mtab

cd /sys/fs/cgroup
show cgroup grep -sH . memory.max memory.low memory.swap.max cpu.max cpu.weight pids.max pids/pids.max \
  memory/memory.limit_in_bytes memory/memory.memsw.limit_in_bytes cpu*/cpu.cfs_quota_us cpu*/cpu.shares devices/devices.list

# Names of interfaces differ from host to host.
[ -n "$ON_HOST_NETWORK" ] && exit
cd /proc/sys
show sysctls grep -sr . net/core net/unix net/ipv4 net/ipv6/conf kernel/shm* kernel/msg* kernel/sem fs/mqueue
show interfaces ip -o link
show addresses ip -o address
show routes ip route
show routes ip -6 route
