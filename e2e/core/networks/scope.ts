/** Network-scoped gossip: a node without a task on a network receives nothing about it. */
import assert from 'node:assert/strict';
import { callApi } from '../../support/api.ts';
import { type Cluster, eventually } from '../../support/cluster.ts';
import { part } from '../parts.ts';

interface GossipReport {
  readonly peers: readonly { readonly name: string; readonly address: string; readonly state: string }[];
  readonly networks: readonly string[];
  /** Number of table events received, by network. */
  readonly tableEvents: Readonly<Record<string, number>>;
}

export const scope = part(
  'the third node, which runs no task of uber-net, never receives a table event of it',
  async ({ cluster }) => {
    await eventually('each knows the two others by gossip', async () => {
      const reports = await Promise.all(['node1', 'node2', 'node3'].map((node) => report(cluster, node)));
      return reports.every(({ peers }) => peers.filter((peer) => peer.state === 'alive').length === 2) || undefined;
    });

    const network = (await cluster.mustAsync('node1', 'docker network create -d overlay uber-net')).trim();
    await cluster.mustAsync(
      'node1',
      'docker service create --detach --stop-grace-period 0s --name scoped --network uber-net --replicas 2 --constraint node.hostname!=node3 ubuntu sleep infinity',
    );
    const heard = await eventually(
      'node1 and node2 hear of each other',
      async () => {
        const both = await Promise.all(
          ['node1', 'node2'].map(async (node) => (await report(cluster, node)).tableEvents[network] ?? 0),
        );
        return both.every((count) => count > 0) ? both : undefined;
      },
      90_000,
    );
    await cluster.mustAsync('node1', 'docker service scale --detach scoped=4');
    await eventually(
      'four tasks',
      async () =>
        (await cluster.mustAsync('node1', 'docker service ls --filter name=scoped --format {{.Replicas}}')).trim() ===
        '4/4'
          ? true
          : undefined,
      90_000,
    );

    const third = await report(cluster, 'node3');
    assert.equal(third.tableEvents[network] ?? 0, 0, JSON.stringify({ heard, third }));
    assert.ok(!third.networks.includes(network), JSON.stringify(third));
    assert.ok(!(await cluster.mustAsync('node3', 'docker network ls')).includes('uber-net'));
    await cluster.mustAsync('node1', 'docker service rm scoped');
  },
);

/** Skein's own diagnostic endpoint. */
async function report(cluster: Cluster, node: string): Promise<GossipReport> {
  const socket =
    cluster.lab
      .hosts()
      .find((host) => host.name === node)
      ?.dockerHost.replace('unix://', '') ?? '';
  const { status, body } = await callApi(socket, 'GET', '/skein/gossip');
  assert.equal(status, 200, JSON.stringify(body));
  return body as GossipReport;
}
