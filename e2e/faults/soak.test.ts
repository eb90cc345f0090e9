/**
 * Containers join and leave an overlay network many times over. In the end the host is as it was in the beginning.
 * `npm run test:soak` runs a thousand cycles and checks the daemon's memory as well. SKEIN_SOAK sets another number.
 */
import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { test } from 'node:test';
import { Cluster, eventually } from '../support/cluster.ts';
import { differences, hostRemains } from '../support/remains.ts';

const cycles = Number(process.env.SKEIN_SOAK ?? 40);
const atOnce = 4;
/** The first cycles create what stays: caches, compiled code, docker_gwbridge. */
const warmUpCycles = Math.ceil(cycles / 10);
/**
 * The heap reaches its size within the first hundreds of cycles. In a run of at least this many, the second half may
 * add no more than this.
 */
const memoryCycles = 1000;
const memorySlackKb = 24 * 1024;
const timeoutMs = 120_000 + cycles * 3000;
const command = 'nslookup keeper >/dev/null && ping -c 1 -W 2 keeper >/dev/null';

/** Swarm, gossip, and the multicast that a new link sends by itself. */
const daemonsPorts = /port=(2377|7946) |dst=224\.|dst=ff02:/;

interface Counts {
  readonly descriptors: number;
  /** Connections tracked by the host, without the daemons' own. */
  readonly flows: readonly string[];
  readonly memoryKb: number;
}

test(`${cycles} containers come and go on an overlay network, and nothing grows`, { timeout: timeoutMs }, async () => {
  await using cluster = await Cluster.start('soak', 2, { managers: 1 });
  cluster.must('node1', 'docker network create -d overlay --attachable soak');
  // On the same host, so that the network stays there.
  cluster.must('node1', 'docker run -d --name keeper --network soak ubuntu sleep infinity');

  await comeAndGo(cluster, warmUpCycles);
  const before = counts(cluster);
  const had = await hostRemains(cluster, 'node1');
  await comeAndGo(cluster, Math.floor(cycles / 2) - warmUpCycles);
  const half = counts(cluster);
  await comeAndGo(cluster, Math.ceil(cycles / 2));
  const after = await eventually(
    'descriptors and flows are as many as before',
    () => {
      const now = counts(cluster);
      return now.descriptors <= before.descriptors && now.flows.length <= before.flows.length ? now : undefined;
    },
    90_000,
  ).catch((cause: unknown) =>
    assert.fail(`${JSON.stringify(before)} became ${JSON.stringify(counts(cluster))}: ${cause}`),
  );
  const left = async (): Promise<string[]> => differences(had, await hostRemains(cluster, 'node1'), () => false);
  // The manager removes a container's task after the container is gone.
  await eventually('nothing is left', async () => (await left()).length === 0 || undefined).catch(async () =>
    assert.deepEqual(await left(), []),
  );
  console.log(`memory: ${before.memoryKb} kB, ${half.memoryKb} kB after half, ${after.memoryKb} kB at the end`);
  if (cycles < memoryCycles) return;
  assert.ok(after.memoryKb <= half.memoryKb + memorySlackKb, `${half.memoryKb} kB became ${after.memoryKb} kB`);
});

async function comeAndGo(cluster: Cluster, times: number): Promise<void> {
  let left = times;
  const worker = async (): Promise<void> => {
    while (left-- > 0) {
      const words = ['docker', 'run', '--rm', '--network', 'soak', 'ubuntu', 'sh', '-c', command];
      const { exitCode, stdout, stderr } = await cluster.start('node1', words).finished;
      assert.equal(exitCode, 0, `${stdout}${stderr}`);
    }
  };
  await Promise.all(Array.from({ length: atOnce }, worker));
}

function counts(cluster: Cluster): Counts {
  const { daemon } = cluster.lab.host('node1');
  const status = readFileSync(`/proc/${daemon}/status`, 'utf8');
  return {
    descriptors: readdirSync(`/proc/${daemon}/fd`).length,
    flows: cluster
      .must('node1', 'cat /proc/net/nf_conntrack')
      .split('\n')
      .filter((line) => line !== '' && !daemonsPorts.test(line)),
    memoryKb: Number(/VmRSS:\s+(\d+)/.exec(status)?.[1]),
  };
}
