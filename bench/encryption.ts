/**
 * `npm run bench:encryption [ROUNDS]`: TCP between tasks on two machines with Debian's kernel, over VXLAN, ESP and WireGuard.
 * Without KVM, QEMU emulates their processors, so only the ratios mean something.
 */
import { loadavg } from 'node:os';
import { at } from '../e2e/support/json.ts';
import { Ethernet } from '../e2e/vm/ethernet.ts';
import type { Machine } from '../e2e/vm/machine.ts';
import { accelerator } from '../e2e/vm/qemu.ts';
import { formSwarm, serveEverywhere, startEngine } from '../e2e/vm/swarm.ts';

const rounds = Number(process.argv[2] ?? 7);
if (!Number.isInteger(rounds) || rounds < 1)
  throw new Error(`invalid ROUNDS "${process.argv[2]}": give a number such as 7`);
const seconds = 4;
const inTask = 'nsenter --net=/proc/$(docker inspect -f {{.State.Pid}} $(docker ps -q --filter name=^web))/ns/net';

await using ethernet = new Ethernet();
const machines = await Promise.all([ethernet.bootStockKernel(), ethernet.bootStockKernel()]);
const [client, server] = machines;
await Promise.all(machines.map((machine) => startEngine(machine)));
await formSwarm(client, [server]);
await client.run('docker network create -d overlay net && docker network create -d overlay --opt encrypted esp');
await serveEverywhere(machines, '--network esp');
await server.run(`iperf3 --server --daemon && ${inTask} iperf3 --server --daemon`);

const addressOn = async (machine: Machine, network: string): Promise<string> =>
  (await machine.run(`docker inspect -f {{.NetworkSettings.Networks.${network}.IPAddress}} $(docker ps -q)`)).trim();
const [plain, esp] = [await addressOn(server, 'net'), await addressOn(server, 'esp')];
const ways = [
  { name: 'VXLAN', path: 'vxlan', enter: inTask, address: plain },
  { name: 'ESP', path: 'vxlan', enter: inTask, address: esp },
  { name: 'hosts', path: 'vxlan', enter: '', address: server.address },
  { name: 'WireGuard', path: 'wireguard', enter: inTask, address: plain },
].map((way) => ({ ...way, rates: [] as number[] }));

let present = 'vxlan';
for (let round = 0; round < rounds; round++) {
  console.error(`round ${round + 1} of ${rounds}`);
  for (const { path, enter, address, rates } of round % 2 === 0 ? ways : ways.toReversed()) {
    // The daemons need the one processor for a while after a change.
    if (path !== present) await client.run(`skein swarm update --data-path ${path} && sleep 10`);
    present = path;
    const result = await client.run(`${enter} iperf3 --client ${address} --omit 1 --time ${seconds} --json`);
    rates.push(Number(at(JSON.parse(result), 'end', 'sum_received', 'bits_per_second')) / 1e6);
  }
}

const median = (values: readonly number[]): number => values.toSorted((a, b) => a - b)[values.length >> 1] ?? 0;
console.log(`${''.padEnd(12)}Mbit/s   ÷ VXLAN (range)`);
for (const { name, rates } of ways) {
  const ratios = rates.map((rate, round) => rate / (ways[0]?.rates[round] ?? Number.NaN));
  const range = `${Math.min(...ratios).toFixed(2)}–${Math.max(...ratios).toFixed(2)}`;
  console.log(
    `${name.padEnd(12)}${median(rates).toFixed(0).padStart(6)}${median(ratios).toFixed(2).padStart(10)} (${range})`,
  );
}
const processors = accelerator === 'kvm' ? 'KVM' : 'emulated processors';
console.log(`medians of ${rounds} rounds of ${seconds} s; ${processors}; load average ${loadavg()[0]?.toFixed(1)}`);
