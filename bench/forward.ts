/** `npm run bench:forward [ROUNDS]`: the throughput of `skein service forward` through ssh, compared with `ssh -L` to a published port. */
import { loadavg } from 'node:os';
import { Cluster, eventually } from '../e2e/support/cluster.ts';
import { programFiles } from '../e2e/support/images.ts';
import { at } from '../e2e/support/json.ts';
import { loadBareImage, startCommand, startForward, startSshd } from '../e2e/support/reach.ts';

const rounds = Number(process.argv[2] ?? 5);
const seconds = 2;
const [manager, worker] = ['node1', 'node2'];
/** Only its loopback and its way to the manager's sshd are used. */
const laptop = worker;

await using cluster = await Cluster.start('bench-forward', 2, { managers: 1, image: false });
await loadBareImage(cluster, 'iperf3', programFiles('/usr/bin/iperf3'));
await using parts = new AsyncDisposableStack();
const sshd = parts.use(await startSshd(cluster, 2201));
const servers = {
  'ssh forwards': sshd,
  'API only': parts.use(await startSshd(cluster, 2202, 'DisableForwarding yes')),
};

const pairs: { name: string; ports: Record<'ssh' | 'skein', number>; flags: string[] }[] = [];
let sshPort = 15_200;
for (const [index, host] of [manager, worker].entries()) {
  const placed = `--name on-${host} --constraint node.hostname==${host} -p mode=host,published=5201,target=5201`;
  const server = '--mount type=tmpfs,dst=/tmp iperf3 /usr/bin/iperf3 -s';
  await cluster.mustAsync(manager, `skein service create --no-resolve-image ${placed} ${server}`);
  for (const [transport, { variables }] of Object.entries(servers)) {
    const forward = parts.use(await startForward(cluster, laptop, [`on-${host}`, '0:5201'], variables));
    if (variables === sshd.variables && forward.errors() !== '') throw new Error(forward.errors());
    const way = `127.0.0.1:${++sshPort}:${cluster.lab.hosts()[index]?.address}:5201`;
    const ssh = ['ssh', '-L', way, sshd.address, 'echo ready; exec sleep infinity'];
    await parts.use(startCommand(cluster, laptop, ssh, sshd.variables)).says(/ready/);
    for (const [direction, flags] of Object.entries({ upload: [], download: ['-R'] })) {
      const name = `${host === manager ? 'manager' : 'other node'}, ${direction}, ${transport}`;
      pairs.push({ name, ports: { ssh: sshPort, skein: forward.port }, flags });
    }
  }
}

/** The server refuses a client until it has tidied up after the last one. */
function megabytesPerSecond(port: number, flags: readonly string[]): Promise<number> {
  const client = ['iperf3', '-c', '127.0.0.1', '-p', `${port}`, '-t', `${seconds}`, '--json', ...flags];
  return eventually('iperf3 has measured', async () => {
    const result = JSON.parse(await cluster.mustAsync(laptop, client));
    return Number(at(result, 'end', 'sum_received', 'bits_per_second')) / 8e6 || undefined;
  });
}

const results = pairs.map((pair) => ({ ...pair, ssh: [] as number[], skein: [] as number[] }));
for (let round = 0; round < rounds; round++)
  for (const result of results)
    for (const way of round % 2 === 0 ? (['ssh', 'skein'] as const) : (['skein', 'ssh'] as const))
      result[way].push(await megabytesPerSecond(result.ports[way], result.flags));

const median = (values: readonly number[]): number => values.toSorted((a, b) => a - b)[values.length >> 1] ?? 0;
console.log(`${'task on'.padEnd(42)}ssh -L   skein (MB/s)   ratio (range)`);
for (const { name, ssh, skein } of results) {
  const ratios = skein.map((value, round) => value / (ssh[round] ?? Number.NaN));
  const speeds = [ssh, skein].map((values) => median(values).toFixed(0).padStart(8)).join('');
  const range = `${Math.min(...ratios).toFixed(2)}–${Math.max(...ratios).toFixed(2)}`;
  console.log(`${name.padEnd(40)}${speeds}${median(ratios).toFixed(2).padStart(15)} (${range})`);
}
console.log(`medians of ${rounds} rounds of ${seconds} s; load average ${loadavg()[0]?.toFixed(1)}`);
