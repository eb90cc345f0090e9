/** Whether each manager's etcd runs, and has room for changes. */
import { bytesSize } from '../../../base/text/size.ts';
import type { HostFacts } from '../../model/facts.ts';
import type { Finding } from '../../model/findings.ts';
import { findingKind } from '../kind.ts';
import type { View } from '../view.ts';

/** The managers shrink etcd from 80 % of its quota. What remains after that is data. */
const nearShare = 0.8;

type Fault = { readonly seen: string; readonly remedy: string };
type Database = { readonly hostname: string; readonly size: number; readonly used: number; readonly quota: number };

const down = findingKind(
  {
    name: 'etcd-down',
    check: 'nodes',
    reports: 'an etcd that is missing, keeps ending, or has not answered for 15 s',
    explains: ['node-unheard', 'node-without-session', 'manager-port-closed'],
  },
  (hostname: string, fault: Fault) => ({
    severity: 'fail',
    subject: `the etcd of manager ${hostname} is down`,
    affects: `the quorum: ${hostname} does not count for it, and cannot answer commands about the swarm`,
    ...fault,
    about: { nodes: [hostname] },
  }),
);

const behind = findingKind(
  { name: 'manager-cannot-store', check: 'nodes', reports: "a manager that cannot store the swarm's changes" },
  (hostname: string, error: string) => ({
    severity: 'fail',
    subject: `manager ${hostname} cannot store the swarm's changes`,
    affects: `${hostname} cannot lead, nor answer commands about the swarm`,
    seen: error,
    remedy: `on ${hostname}: remove the cause of this error. The manager then catches up by itself`,
    about: { nodes: [hostname] },
  }),
);

const nearQuota = findingKind(
  { name: 'etcd-quota', check: 'nodes', reports: 'an etcd that has 80 % of its quota, or has reached it' },
  ({ hostname, size, used, quota }: Database, isFull: boolean) => {
    const raise = `set "swarm-etcd-quota": "${Math.ceil((2 * Math.max(size, quota)) / 1024 ** 2)}m" in /etc/skein/daemon.json of each manager, and restart skeind on one at a time`;
    const remove = isFull ? '' : 'remove configs, secrets and services that you no longer need, or ';
    return {
      severity: isFull ? 'fail' : 'warn',
      subject: isFull ? 'etcd has reached its quota' : 'etcd is near its quota',
      affects: `${isFull ? '' : 'at the quota, '}no service can be changed, and failed tasks are not replaced`,
      seen: `its database on ${hostname} has ${bytesSize(size)} of ${bytesSize(quota)}, and ${bytesSize(used)} are in use`,
      remedy: `the managers drop its history within a minute. If the finding stays, ${remove}${raise}`,
    };
  },
);

export function checkEtcd(view: View): Finding[] {
  return [...view.hosts.flatMap(findingsOf), ...quota(view)];
}

function findingsOf(host: HostFacts): Finding[] {
  const { node, etcd } = host;
  const fault = etcdFault(host);
  if (fault) return [down(node.hostname, fault)];
  return etcd?.state === 'running' && etcd.storeError !== undefined ? [behind(node.hostname, etcd.storeError)] : [];
}

/** @returns why a manager's etcd takes no part in the quorum, if that is certain. */
export function etcdFault({ node: { hostname }, etcd }: HostFacts): Fault | undefined {
  const on = `on ${hostname}:`;
  if (etcd?.state === 'missing')
    return {
      seen: 'skeind finds no program etcd in its PATH',
      remedy: `${on} apt-get install --reinstall etcd-server && systemctl disable --now etcd`,
    };
  if (etcd?.state === 'failing')
    return {
      seen: `${etcd.program} ends again and again, last with ${etcd.reason}`,
      remedy: `${on} remove the cause of this error. skeind starts etcd again within five seconds`,
    };
  if (etcd?.state !== 'hanging') return undefined;
  const { pid, processState } = etcd;
  if (processState === 'T') return { seen: `a signal has stopped process ${pid}`, remedy: `${on} kill -CONT ${pid}` };
  if (processState === 'D')
    return { seen: `process ${pid} waits in the kernel, and does not answer`, remedy: `${on} cat /proc/${pid}/stack` };
  // skeind starts it again, and its log has every change that it has confirmed.
  return { seen: `process ${pid} runs, but has not answered for 15 s`, remedy: `${on} kill -KILL ${pid}` };
}

/** All members have the same data and the same alarms, so there is one finding, with the numbers of the fullest. */
function quota({ hosts }: View): Finding[] {
  const running = hosts.flatMap(({ node, etcd }) => (etcd?.state === 'running' ? [{ ...etcd, ...node }] : []));
  const [fullest] = running.toSorted((a, b) => b.size / b.quota - a.size / a.quota);
  if (fullest === undefined) return [];
  const isFull = running.some(({ alarms }) => alarms.includes('NOSPACE'));
  return isFull || fullest.size >= nearShare * fullest.quota ? [nearQuota(fullest, isFull)] : [];
}
