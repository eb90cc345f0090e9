/** Cuts a host's power, and switches it on again. Only its disk stays. */
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { removeCgroups } from '../../packages/skein/src/lab/processes.ts';
import { profileOf } from '../../packages/skein/src/lab/profiles.ts';
import { connectHost } from '../../packages/skein/src/lab/wiring.ts';
import { type Cluster, eventually } from './cluster.ts';
import { killHost } from './kill-host.ts';

/** The host has new namespaces and an empty /run afterwards, and runs no daemon. The lab must have the default network. */
export async function cutPower(cluster: Cluster, name: string): Promise<void> {
  const { lab } = cluster;
  const host = lab.host(name);
  const { holder } = host;
  if (holder === undefined) throw new Error(`${name} does not run`);
  killHost(cluster, name);
  cluster.must('underlay', `ip link delete to-${name}`);
  process.kill(holder, 'SIGKILL');
  await eventually(`${name} is off`, () => host.holder === undefined || undefined);
  await removeCgroups(host.cgroup);
  const read = (file: string): string => readFileSync(join(host.paths.etc, file), 'utf8');
  // A real host has this file in /etc.
  const configFile = join(host.paths.run, 'daemon.json');
  const settings = readFileSync(configFile);
  rmSync(host.paths.run, { recursive: true });
  await host.create({ hosts: read('hosts'), resolvConf: read('resolv.conf') });
  writeFileSync(configFile, settings);
  const profile = profileOf('flat', 'ipv4');
  connectHost(lab.host('underlay'), host, profile, profile.node(lab.hosts().findIndex((each) => each.name === name)));
}
