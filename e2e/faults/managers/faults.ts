/** Faults of a manager in a lab: its daemon or its etcd dies or hangs, or its host loses packets of other managers. */
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Cluster } from '../../support/cluster.ts';

/** A fault lasts for `milliseconds`. Afterwards, the manager can recover by itself. */
type Fault = (cluster: Cluster, host: string, milliseconds: number) => Promise<void>;

const table = 'inet skein-test-faults';

/** Drops what arrives at or leaves from the managers' port, in one direction or both. */
function cutOff(directions: readonly ('input' | 'output')[]): Fault {
  return async (cluster, host, milliseconds) => {
    const chains = directions.map((hook) => {
      const packets = `${hook === 'input' ? 'iifname' : 'oifname'} != "lo" tcp`;
      const rules = `${packets} dport 2377 drop\n${packets} sport 2377 drop`;
      return `chain ${hook} {\ntype filter hook ${hook} priority -300;\n${rules}\n}`;
    });
    cluster.must(host, ['nft', '-f', '-'], { input: `table ${table} {\n${chains.join('\n')}\n}\n` });
    await sleep(milliseconds);
    cluster.must(host, ['nft', 'delete', 'table', ...table.split(' ')]);
  };
}

function freeze(find: (cluster: Cluster, host: string) => number | undefined): Fault {
  return async (cluster, host, milliseconds) => {
    const pid = find(cluster, host);
    if (pid === undefined) return;
    process.kill(pid, 'SIGSTOP');
    await sleep(milliseconds);
    process.kill(pid, 'SIGCONT');
  };
}

const skeind = (cluster: Cluster, host: string): number | undefined => cluster.lab.host(host).daemon;

function etcd(cluster: Cluster, host: string): number | undefined {
  const parent = skeind(cluster, host);
  if (parent === undefined) return undefined;
  const children = readFileSync(`/proc/${parent}/task/${parent}/children`, 'utf8')
    .split(' ')
    .filter(Boolean)
    .map(Number);
  return children.find((pid) => readFileSync(`/proc/${pid}/comm`, 'utf8').trim() === 'etcd');
}

export const etcdCommand = (cluster: Cluster, host: string): string =>
  readFileSync(`/proc/${etcd(cluster, host)}/cmdline`, 'utf8');

export const faults: Readonly<Record<string, Fault>> = {
  'kills skeind': async (cluster, host, milliseconds) => {
    await cluster.lab.stopDaemon(host, 'SIGKILL');
    await sleep(milliseconds);
    await cluster.lab.startDaemon(host);
  },
  'restarts skeind': async (cluster, host) => {
    await cluster.lab.stopDaemon(host, 'SIGTERM');
    await cluster.lab.startDaemon(host);
  },
  'freezes skeind': freeze(skeind),
  'kills etcd': async (cluster, host) => {
    const pid = etcd(cluster, host);
    if (pid !== undefined) process.kill(pid, 'SIGKILL');
  },
  'freezes etcd': freeze(etcd),
  'cuts off': cutOff(['input', 'output']),
  'loses what arrives at': cutOff(['input']),
  'loses what leaves': cutOff(['output']),
};
