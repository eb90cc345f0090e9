/** A real dockerd on a lab host, next to skeinds on the others. */
import { existsSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { Cluster } from './cluster.ts';
import { eventually } from './cluster.ts';

const startTimeoutMs = 60_000;
/** The newer dockerd and containerd that scripts/setup.sh unpacks. */
export const unpacked = resolve(import.meta.dirname, '../../node_modules/.cache/dockerd/usr');

/** The installed dockerd, and the unpacked one. */
const versions = ['20.10', '26.1'] as const;
export type DockerdVersion = (typeof versions)[number];

/** @returns the version in `SKEIN_DOCKERD`, or else the test's usual one. */
export function chosenDockerd(usual: DockerdVersion): DockerdVersion {
  const wanted = process.env.SKEIN_DOCKERD || usual;
  const version = versions.find((each) => each === wanted);
  if (version === undefined) throw new Error(`SKEIN_DOCKERD is "${wanted}": choose ${versions.join(' or ')}`);
  return version;
}

/** Address of dockerd's socket on the host. */
export const dockerdSocket = 'unix:///run/docker.sock';

/**
 * Starts Debian's dockerd on a host without a skeind. It ends with the lab. Its log is `dockerd.log` in the lab's
 * directory.
 * @param options.current starts the newer dockerd instead of the installed one.
 */
export async function startDockerd(
  cluster: Cluster,
  name: string,
  options: { current?: boolean } = {},
): Promise<number> {
  const host = cluster.lab.host(name);
  const log = dockerdLog(cluster, name);
  const pid = await host.start(
    [
      ...(options.current
        ? ['env', `PATH=${unpacked}/sbin:${unpacked}/bin:${process.env.PATH}`, `${unpacked}/sbin/dockerd`]
        : ['dockerd']),
      `--data-root=${join(host.paths.data, 'docker')}`,
      '--exec-root=/run/docker',
      '--pidfile=/run/docker.pid',
      `--host=${dockerdSocket}`,
      `--cgroup-parent=${cluster.lab.paths.cgroup}/${name}`,
    ],
    log,
  );
  await eventually(
    `dockerd of ${name} answers`,
    () => {
      if (!existsSync(`/proc/${pid}`)) throw new Error(`dockerd ended:\n${readFileSync(log, 'utf8').slice(-3000)}`);
      return cluster.run(name, ['docker', '-H', dockerdSocket, 'version']).exitCode === 0 ? true : undefined;
    },
    startTimeoutMs,
  );
  return pid;
}

/** Path of a host's dockerd log. */
export function dockerdLog(cluster: Cluster, name: string): string {
  return join(cluster.lab.paths.run, name, 'dockerd.log');
}

/** A docker command for the host's dockerd. */
export function dockerd(command: string): string[] {
  return ['docker', '-H', dockerdSocket, ...command.split(' ')];
}
