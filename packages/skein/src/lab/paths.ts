import { join } from 'node:path';

/** Runtime files of labs: sockets, logs and state. They are on a tmpfs and vanish on reboot, like the processes. */
const runRoot = '/run/skein-lab';
/** Images and containers of the labs' daemons. overlayfs needs a real file system. */
const dataRoot = '/var/lib/skein-lab';

/** The files of one lab. */
export interface LabPaths {
  readonly run: string;
  readonly data: string;
  /** Parent cgroup of the lab's containers, relative to the root of each hierarchy. */
  readonly cgroup: string;
}

/** @param name of the lab: lower-case letters, digits and hyphens. */
export function labPaths(name: string): LabPaths {
  return { run: join(runRoot, name), data: join(dataRoot, name), cgroup: `/skein-lab/${name}` };
}

/** The files of one host of a lab. */
export function hostPaths(lab: LabPaths, host: string) {
  const run = join(lab.run, host);
  return {
    /** The host's /run. */
    run: join(run, 'run'),
    etc: join(run, 'etc'),
    log: join(run, 'skeind.log'),
    helperLog: join(run, 'helper.log'),
    /** The settings of its line. They are in the /run of `underlay`, where the line's process runs. */
    line: join(lab.run, 'underlay', 'run', `line-${host}.json`),
    holderPid: join(run, 'holder.pid'),
    daemonPid: join(run, 'skeind.pid'),
    data: join(lab.data, host),
    /** As seen on the machine. On the host itself it is /run/skein.sock. */
    socket: join(run, 'run', 'skein.sock'),
  };
}
