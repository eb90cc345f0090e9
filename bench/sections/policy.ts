/** The cost of `skein.policy.from` for each transaction, and the time until a changed rule is enforced on all hosts. */
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { connectTcpIn, NetworkNamespace, tcpServerIn } from '@skein/netlink';
import { fromLabel } from '../../packages/skein/src/base/policy/index.ts';
import { trafficCpu, turns } from '../probe.ts';
import type { Member, Swarm } from '../stage/swarm.ts';
import type { Bench, Measure, Section } from '../types.ts';

const transactions = { rr: 'TCP_RR', crr: 'TCP_CRR' } as const;
/** Ports of the tool's server (probe/probe.h). */
const [firstPort, lastPort] = [15_001, 15_003];
const settings = { 0: 'no policy', 1: '1 rule', 1000: '1,000 rules' } as const;
const sizes = [0, 1, 1000] as const;
const changedPort = 8000;
const changeTimeoutMs = 60_000;

/**
 * The network's label restricts both ends, which is the most work. Of many rules, half name other services, and half name
 * further ports of the client. The measured ports are then not the widest range, which would save a lookup.
 */
function labelsOf(size: number, client: string): Record<string, string> {
  const others = Array.from({ length: Math.max(0, size - 1) }, (_, index) => {
    const port = 16_000 + 10 * index;
    return index % 2 === 0 ? `${client}:${port}-${port + 5}` : `other${index}:${port}`;
  });
  return size === 0 ? {} : { [fromLabel]: [...others, `${client}:${firstPort}-${lastPort}`].join(',') };
}

export const policy: Section = {
  name: 'policy',
  title: 'transactions across hosts, with and without network policy',
  budgetSeconds: 90,
  measures: Object.fromEntries(
    Object.entries(transactions).flatMap(([key, name]) =>
      sizes.flatMap((size): [string, Measure][] => [
        [`policy.${key}.${size}`, { title: `${name}, ${settings[size]}`, unit: '1/s', better: 'higher' }],
        [`policy.${key}.${size}.cpu`, { title: `${name}, ${settings[size]}, CPU`, unit: 'µs each', better: 'lower' }],
      ]),
    ),
  ),
  async run(bench) {
    const swarm = await bench.stage.swarm('skein');
    await using made = new AsyncDisposableStack();
    const pairs = [];
    for (const size of sizes) {
      const network = `bench-policy${size}`;
      await swarm.createNetwork(network, labelsOf(size, `client${size}`));
      made.defer(() => swarm.removeNetwork(network));
      const [from, to] = await swarm.startTasks(made, network, [
        { name: `client${size}`, host: 'node1' },
        { name: `server${size}`, host: 'node2' },
      ]);
      if (!from || !to) throw new Error('not all containers are there');
      const server = await bench.probe.serve(to, trafficCpu);
      made.defer(() => server.stop());
      pairs.push({ size, from, to, server });
    }
    await swarm.warmedUp();
    for (const _round of bench.rounds()) {
      for (const word of Object.keys(transactions)) {
        for (let turn = 1; turn <= turns; turn++) {
          for (const { size, from, to, server } of pairs) {
            const report = await bench.probe.run(from, word, to.address, bench.options.seconds, trafficCpu, server.pid);
            const { count = 0, seconds = 0, cpuNs = 0 } = report;
            bench.record(`policy.${word}.${size}`, 'skein', count / seconds);
            bench.record(`policy.${word}.${size}.cpu`, 'skein', cpuNs / count / 1000);
          }
        }
      }
    }
  },
};

/** The measures of {@link changeRules}, which runs in the large cluster. */
export const ruleMeasures: Readonly<Record<string, Measure>> = {
  'relabel.first': { title: 'a network’s first rule of policy is enforced on all hosts', unit: 's', better: 'lower' },
  'relabel.changed': { title: 'a changed rule of policy is enforced on all hosts', unit: 's', better: 'lower' },
};

export async function changeRules(bench: Bench, swarm: Swarm): Promise<void> {
  await using made = new AsyncDisposableStack();
  const network = 'bench-rules';
  await swarm.createNetwork(network);
  made.defer(() => swarm.removeNetwork(network));
  const [client] = await swarm.startTasks(made, network, [{ name: 'client', host: 'node1' }]);
  if (client === undefined) throw new Error('no container of the client');
  await swarm.createService({ name: 'server', network });
  made.defer(() => swarm.removeService('server').then(() => swarm.gone('server')));
  await swarm.running('server', swarm.hosts.length);
  const servers = (await Promise.all(swarm.hosts.map((host) => swarm.members(host, 'server', network)))).flat();
  await measureChange(bench, 'relabel.first', swarm, client, servers);
  for (const _round of bench.rounds()) {
    await setRule(swarm, 'client');
    await measureChange(bench, 'relabel.changed', swarm, client, servers);
  }
}

async function setRule(swarm: Swarm, from: string): Promise<void> {
  const { Version, Spec } = await swarm.call<{ Version: { Index: number }; Spec: object }>(
    'node1',
    'GET',
    '/services/server',
  );
  const spec = { ...Spec, Labels: { [fromLabel]: from } };
  await swarm.call('node1', 'POST', `/services/server/update?version=${Version.Index}`, spec);
}

/** A server's host closes a forbidden connection after it has written the rule. Waiting for that costs no CPU time. */
async function measureChange(bench: Bench, id: string, swarm: Swarm, client: Member, servers: readonly Member[]) {
  using opened = new DisposableStack();
  const accepted = await Promise.all(servers.map((server) => connect(opened, client, server)));
  const signal = AbortSignal.timeout(changeTimeoutMs);
  const closed = accepted.map((socket) => once(socket.resume(), 'error', { signal }));
  const begin = performance.now();
  await Promise.all([setRule(swarm, 'none'), ...closed]);
  bench.record(id, 'skein', (performance.now() - begin) / 1000);
}

/** @returns the server's end. */
async function connect(opened: DisposableStack, client: Member, { namespace, address }: Member): Promise<Socket> {
  using source = NetworkNamespace.open(client.namespace);
  using target = NetworkNamespace.open(namespace);
  const listener = await tcpServerIn(target, { address, port: changedPort });
  opened.defer(() => listener.close());
  const [[accepted], socket] = await Promise.all([
    once(listener, 'connection') as Promise<[Socket]>,
    connectTcpIn(source, { address, port: changedPort, timeoutMs: changeTimeoutMs }),
  ]);
  for (const end of [accepted, socket]) opened.defer(() => end.destroy());
  // The reset from the server is expected.
  socket.on('error', () => socket.destroy());
  return accepted;
}
