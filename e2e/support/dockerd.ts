/** A real dockerd on a lab host, next to skeinds on the others. */

import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { callApi } from './api.ts';
import type { Cluster } from './cluster.ts';
import { eventually } from './cluster.ts';

const startTimeoutMs = 300_000;
/** The newer dockerd and containerd that scripts/setup.sh unpacks. */
export const unpacked = resolve(import.meta.dirname, '../../node_modules/.cache/dockerd/usr');
/** Those of Debian unstable, which are version 28 or newer. */
export const unpackedUnstable = resolve(import.meta.dirname, '../../node_modules/.cache/dockerd-unstable/usr');

/** The installed dockerd, and the unpacked ones. */
const prefixes = { '20.10': undefined, '26.1': unpacked, '28': unpackedUnstable } as const;
export type DockerdVersion = keyof typeof prefixes;

/** dockerd 20.10 has only the classic one. */
export type ImageStore = 'classic' | 'containerd';

/** Address of dockerd's socket on the host. */
export const dockerdSocket = 'unix:///run/docker.sock';

/**
 * Starts Debian's dockerd on a host without a skeind. It ends with the lab. Its log is `dockerd.log` in the lab's
 * directory.
 * @param options.version by default the installed one.
 */
export async function startDockerd(
  cluster: Cluster,
  name: string,
  options: { version?: DockerdVersion; imageStore?: ImageStore; flags?: readonly string[] } = {},
): Promise<number> {
  const host = cluster.lab.host(name);
  const log = dockerdLog(cluster, name);
  const prefix = prefixes[options.version ?? '20.10'];
  const configFile = join(cluster.lab.paths.data, `${name}-dockerd.json`);
  const features = { 'containerd-snapshotter': options.imageStore === 'containerd' };
  // Without the key, the store depends on the version.
  const choosesStore = prefix !== undefined && options.imageStore !== undefined;
  if (choosesStore) writeFileSync(configFile, JSON.stringify({ features }));
  else if (features['containerd-snapshotter']) throw new Error("dockerd 20.10 cannot use containerd's image store");
  const pid = await host.start(
    [
      ...(prefix
        ? ['env', `PATH=${prefix}/sbin:${prefix}/bin:${process.env.PATH}`, `${prefix}/sbin/dockerd`]
        : ['dockerd']),
      ...(choosesStore ? [`--config-file=${configFile}`] : []),
      `--data-root=${join(host.paths.data, 'docker')}`,
      ...(options.flags ?? []),
      '--exec-root=/run/docker',
      '--pidfile=/run/docker.pid',
      `--host=${dockerdSocket}`,
      `--cgroup-parent=${cluster.lab.paths.cgroup}/${name}`,
    ],
    log,
  );
  await eventually(
    `dockerd of ${name} answers`,
    async () => {
      if (!existsSync(`/proc/${pid}`)) throw new Error(`dockerd ended:\n${readFileSync(log, 'utf8').slice(-3000)}`);
      return (await callApi(join(host.paths.run, 'docker.sock'), 'GET', '/version')).status === 200;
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
