/** Faults of a lab's hosts. Each has healed when its function resolves, or the host repairs it by itself. */
import { setTimeout as sleep } from 'node:timers/promises';
import {
  allProcesses,
  processFile,
  processLink,
  signalProcess,
} from '../../../packages/skein/src/base/host/processes.ts';
import type { Cluster } from '../../support/cluster.ts';
import { cutPower } from '../../support/power-cut.ts';
import { addressOf, hosts } from './application.ts';

export interface Target {
  /** Differs between faults that overlap. */
  readonly id: string;
  readonly lastsMs: number;
  /** After `lastsMs`, the fault goes on until this resolves. */
  readonly hold?: (() => Promise<unknown>) | undefined;
  readonly host: string;
  /** For a fault between two hosts. */
  readonly other?: string;
}

type Fault = (cluster: Cluster, target: Target) => Promise<void>;

export function processesOf({ lab }: Cluster, host: string, name: string): number[] {
  const own = processLink(lab.host(host).holder ?? 0, 'ns/mnt');
  return allProcesses().filter((pid) => processFile(pid, 'comm') === `${name}\n` && processLink(pid, 'ns/mnt') === own);
}

async function last({ lastsMs, hold }: Target): Promise<void> {
  await sleep(lastsMs);
  await hold?.();
}

const kill =
  (name: string): Fault =>
  async (cluster, { host }) => {
    for (const pid of processesOf(cluster, host, name)) signalProcess(pid, 'SIGKILL');
  };

const freeze =
  (name: string): Fault =>
  async (cluster, target) => {
    const pids = processesOf(cluster, target.host, name);
    for (const pid of pids) signalProcess(pid, 'SIGSTOP');
    await last(target);
    for (const pid of pids) signalProcess(pid, 'SIGCONT');
  };

const without =
  (end: (cluster: Cluster, host: string) => Promise<void>): Fault =>
  async (cluster, target) => {
    await end(cluster, target.host);
    await last(target);
    await cluster.lab.startDaemon(target.host);
  };

/** Describes packets in the words of nft(8). */
type Wire = (target: Target) => string;
const anyHost = `{ ${hosts.map(addressOf).join(', ')} }`;
const arriving: Wire = ({ host }) => `ip saddr ${anyHost} ip daddr ${addressOf(host)}`;
const leaving: Wire = ({ host }) => `ip saddr ${addressOf(host)} ip daddr ${anyHost}`;
const fromOther: Wire = ({ host, other = '' }) => `ip saddr ${addressOf(other)} ip daddr ${addressOf(host)}`;
const managersPort = ['tcp sport 2377', 'tcp dport 2377'];

/** The rules are in the network between the hosts, which no power cut resets. */
const drop =
  (wires: readonly Wire[], ports = ['']): Fault =>
  async (cluster, target) => {
    const rules = wires.flatMap((wire) => ports.map((port) => `${wire(target)} ${port} drop;`));
    const table = `table bridge nemesis-${target.id}`;
    await cluster.mustAsync('underlay', [
      'nft',
      `${table} { chain drops { type filter hook forward priority 0; ${rules.join(' ')} }; }`,
    ]);
    await last(target);
    await cluster.mustAsync('underlay', ['nft', `delete ${table}`]);
  };

/** One of these alone must not cost a task, if it is short. */
export const managerFaults: Readonly<Record<string, Fault>> = {
  'kills skeind': without(({ lab }, host) => lab.stopDaemon(host, 'SIGKILL')),
  'restarts skeind': async ({ lab }, { host }) => {
    await lab.stopDaemon(host, 'SIGTERM');
    await lab.startDaemon(host);
  },
  'freezes skeind': freeze('skeind'),
  'kills etcd': kill('etcd'),
  'freezes etcd': freeze('etcd'),
  'isolates the manager': drop([arriving, leaving], managersPort),
  'makes the manager deaf': drop([arriving], managersPort),
  'makes the manager mute': drop([leaving], managersPort),
};

export const faults: Readonly<Record<string, Fault>> = {
  ...managerFaults,
  'cuts the power': without(cutPower),
  'kills containerd': kill('containerd'),
  'kills skein-names': kill('skein-names'),
  'freezes containerd': freeze('containerd'),
  isolates: drop([arriving, leaving]),
  'makes deaf': drop([arriving]),
  'cuts one way': drop([fromOther]),
};

export const replacesDaemon = (name: string): boolean =>
  ['kills skeind', 'restarts skeind', 'cuts the power'].includes(name);
