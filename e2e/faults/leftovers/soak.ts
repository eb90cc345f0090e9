/** Containers join and leave an overlay network many times over. In the end the daemon holds no more than before. */
import assert from 'node:assert/strict';
import { readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { type Cluster, skeinBinary } from '../../support/cluster.ts';
import { until } from '../../support/patience.ts';

/** Starts a daemon that can count its objects. */
export const countingSkein = ['env', `NODE_OPTIONS=--import=${import.meta.resolve('./live-objects.ts')}`, skeinBinary];

const atOnce = 4;
/** The process reaches its size within the first hundreds of cycles. From this many on, the second half adds little. */
const size = { cycles: 1000, slackKb: 24 * 1024 } as const;
const command = 'nslookup neighbour >/dev/null && ping -c 1 -W 20 neighbour >/dev/null';
/** Swarm, gossip, and the multicast that a new link sends by itself. */
const daemonsPorts = /port=(2377|7946) |dst=224\.|dst=ff02:/;

/** @returns a line about what has grown. */
export async function soak(cluster: Cluster, cycles: number): Promise<string> {
  cluster.must('node1', 'docker network create -d overlay --attachable soak');
  // On the same host, so that the network stays there.
  cluster.must('node1', 'docker run -d --name neighbour --network soak ubuntu sleep infinity');
  // The first cycles fill caches.
  await comeAndGo(cluster, Math.max(atOnce, cycles / 10));
  const objects = await liveObjects(cluster);
  const before = held(cluster);
  await comeAndGo(cluster, cycles / 2);
  const halfKb = sizeKb(cluster);
  await comeAndGo(cluster, cycles / 2);

  await until('descriptors and flows are as many as before', () => {
    const now = held(cluster);
    const isBack = now.descriptors <= before.descriptors && now.flows.length <= before.flows.length;
    return isBack || assert.fail(`${JSON.stringify(before)} became ${JSON.stringify(now)}`);
  });
  const endKb = sizeKb(cluster);
  if (cycles >= size.cycles) assert.ok(endKb <= halfKb + size.slackKb, `${halfKb} kB became ${endKb} kB`);
  const growth = await until('no class gains an object with each container', async () => {
    const now = Object.entries(await liveObjects(cluster));
    const gains = now.map(([name, count]) => ({ name, gain: count - (objects[name] ?? 0) }));
    const text = gains.map(({ name, gain }) => `${name} ${gain}`).join(', ');
    return gains.every(({ gain }) => gain < cycles / 2) ? text : assert.fail(text);
  });
  cluster.must('node1', 'docker rm --force neighbour');
  await until('the network is removed', () => cluster.must('node1', 'docker network rm soak'));
  return `${halfKb} kB after half, ${endKb} kB at the end; more objects: ${growth}`;
}

async function comeAndGo(cluster: Cluster, times: number): Promise<void> {
  let left = times;
  const words = ['docker', 'run', '--rm', '--network', 'soak', 'ubuntu', 'sh', '-c', command];
  const worker = async (): Promise<void> => {
    while (left-- > 0) await cluster.mustAsync('node1', words);
  };
  await Promise.all(Array.from({ length: atOnce }, worker));
}

const daemonOf = (cluster: Cluster): number => cluster.lab.host('node1').daemon ?? assert.fail('node1 has no daemon');

const sizeKb = (cluster: Cluster): number =>
  Number(/VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${daemonOf(cluster)}/status`, 'utf8'))?.[1]);

/** The daemon's descriptors, and the connections that the host tracks for containers. */
function held(cluster: Cluster): { descriptors: number; flows: string[] } {
  const flows = cluster.must('node1', 'cat /proc/net/nf_conntrack').split('\n');
  return {
    descriptors: readdirSync(`/proc/${daemonOf(cluster)}/fd`).length,
    flows: flows.filter((line) => line !== '' && !daemonsPorts.test(line)),
  };
}

function liveObjects(cluster: Cluster): Promise<Record<string, number>> {
  const file = join(cluster.lab.host('node1').paths.run, 'live-objects.json');
  rmSync(file, { force: true });
  process.kill(daemonOf(cluster), 'SIGUSR2');
  return until('the daemon has counted', () => JSON.parse(readFileSync(file, 'utf8')) as Record<string, number>);
}
