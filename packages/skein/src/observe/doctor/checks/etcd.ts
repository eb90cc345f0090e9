/** Whether each manager's etcd runs, and has room for changes. */
import { bytesSize } from '../../../base/text/size.ts';
import type { HostFacts } from '../facts.ts';
import type { Finding } from '../types.ts';
import type { View } from '../view.ts';

/** The managers shrink etcd from 80 % of its quota. What remains after that is data. */
const nearShare = 0.8;

export function checkEtcd(view: View): Finding[] {
  return [...view.hosts.flatMap((host) => [...down(host), ...behind(host)]), ...quota(view)];
}

/** @returns why a manager's etcd takes no part in the quorum, if that is certain. */
export function etcdFault({ node: { hostname }, etcd }: HostFacts): { cause: string; remedy: string } | undefined {
  const on = `on ${hostname}:`;
  if (etcd?.state === 'missing')
    return {
      cause: 'skeind finds no program etcd in its PATH',
      remedy: `${on} apt-get install --reinstall etcd-server && systemctl disable --now etcd`,
    };
  if (etcd?.state === 'failing')
    return {
      cause: `${etcd.program} ends again and again, last with ${etcd.reason}`,
      remedy: `${on} remove the cause of this error. skeind starts etcd again within five seconds`,
    };
  if (etcd?.state !== 'hanging') return undefined;
  const { pid, processState } = etcd;
  if (processState === 'T') return { cause: `a signal has stopped process ${pid}`, remedy: `${on} kill -CONT ${pid}` };
  if (processState === 'D')
    return { cause: `process ${pid} waits in the kernel, and does not answer`, remedy: `${on} cat /proc/${pid}/stack` };
  // skeind starts it again, and its log has every change that it has confirmed.
  return { cause: `process ${pid} runs, but has not answered for 15 s`, remedy: `${on} kill -KILL ${pid}` };
}

function down(host: HostFacts): Finding[] {
  const fault = etcdFault(host);
  if (fault === undefined) return [];
  const { hostname } = host.node;
  return [
    {
      check: 'nodes',
      severity: 'fail',
      subject: `the etcd of manager ${hostname} is down`,
      affects: `the quorum: ${hostname} does not count for it, and cannot answer commands about the swarm`,
      ...fault,
    },
  ];
}

function behind({ node: { hostname }, etcd }: HostFacts): Finding[] {
  if (etcd?.state !== 'running' || etcd.storeError === undefined) return [];
  return [
    {
      check: 'nodes',
      severity: 'fail',
      subject: `manager ${hostname} cannot store the swarm's changes`,
      affects: `${hostname} cannot lead, nor answer commands about the swarm`,
      cause: etcd.storeError,
      remedy: `on ${hostname}: remove the cause of this error. The manager then catches up by itself`,
    },
  ];
}

/** All members have the same data and the same alarms, so there is one finding, with the numbers of the fullest. */
function quota({ hosts }: View): Finding[] {
  const running = hosts.flatMap(({ node, etcd }) => (etcd?.state === 'running' ? [{ ...etcd, ...node }] : []));
  const [fullest] = running.toSorted((a, b) => b.size / b.quota - a.size / a.quota);
  if (fullest === undefined) return [];
  const { hostname, size, used, quota } = fullest;
  const isFull = running.some(({ alarms }) => alarms.includes('NOSPACE'));
  if (!isFull && size < nearShare * quota) return [];
  const raise = `set "swarm-etcd-quota": "${Math.ceil((2 * Math.max(size, quota)) / 1024 ** 2)}m" in /etc/skein/daemon.json of each manager, and restart skeind on one at a time`;
  const remove = isFull ? '' : 'remove configs, secrets and services that you no longer need, or ';
  return [
    {
      check: 'nodes',
      severity: isFull ? 'fail' : 'warn',
      subject: isFull ? 'etcd has reached its quota' : 'etcd is near its quota',
      affects: `${isFull ? '' : 'at the quota, '}no service can be changed, and failed tasks are not replaced`,
      cause: `its database on ${hostname} has ${bytesSize(size)} of ${bytesSize(quota)}, and ${bytesSize(used)} are in use`,
      remedy: `the managers drop its history within a minute. If the finding stays, ${remove}${raise}`,
    },
  ];
}
