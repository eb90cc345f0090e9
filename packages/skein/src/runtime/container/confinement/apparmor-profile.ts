/** The text of the default AppArmor profile (apparmor.d(5)). It forbids what Docker's does, and includes no files of the host. */

/** dockerd may run on the same host, and owns the name `docker-default`. */
export const defaultProfile = 'skein-default';

/** AppArmor has no exceptions from a denial. @returns a pattern for all paths that begin with `start`, but not with `start + kept`. */
function allBut(start: string, kept: string): string {
  const departures = [...kept].map((character, at) => `${kept.slice(0, at)}[^${character}]`);
  return `${start}{${departures.join(',')}}**`;
}

/** @param hasAbi whether the parser knows `abi/3.0`. That fixes what the rules mean to later parsers. */
export function profileText(hasAbi: boolean): string {
  return `${hasAbi ? 'abi <abi/3.0>,' : ''}
profile ${defaultProfile} flags=(attach_disconnected, mediate_deleted) {
  # Namespaces, capabilities and seccomp restrict these.
  file,
  capability,
  network,
  unix,
  umount,

  # The sender's own profile decides. runc and the daemon may have one.
  signal (receive),
  ptrace (readby, tracedby),
  signal (send) peer=${defaultProfile},
  ptrace (read, trace) peer=${defaultProfile},
  # With kernel.apparmor_restrict_unprivileged_unconfined=1, as on Ubuntu 26.04, the profile is stacked on runc's.
  signal (send) peer=${defaultProfile}//&*,
  ptrace (read, trace) peer=${defaultProfile}//&*,

  deny mount,
  deny network alg,

  # Only the files of processes, the limits of shared memory, and cgroups may be written.
  deny /proc/[^0-9s]** w,
  deny ${allBut('/proc/s', 'ys/kernel/shm')} w,
  deny ${allBut('/sys/', 'fs/cgroup')} wlkx,

  deny /proc/{kcore,sysrq-trigger} rwlkx,
  deny /sys/{firmware,kernel/security,devices/virtual/powercap}/** rwlkx,
}
`;
}
