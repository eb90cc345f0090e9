import assert from 'node:assert/strict';
import type { PeerInfo } from '@skein/gossip';
import { callApi } from '../../support/api.ts';
import { type Cluster, eventually } from '../../support/cluster.ts';
import { patienceMs } from '../../support/patience.ts';

const countReached =
  'nslookup tasks.red | sed -n "s/^Address: //p" | while read -r one; do ping -c 1 -W 1 $one >/dev/null && echo up || echo down; done';

/**
 * Waits until these hosts gossip with each other about the network `red`, and their tasks of the global service `red` know
 * and reach each other, and know no other task.
 */
export async function everyoneKnowsAll(
  cluster: Cluster,
  hosts = cluster.lab.hosts().map(({ name }) => name),
  timeoutMs = patienceMs,
): Promise<void> {
  const network = cluster.must('node1', 'docker network inspect -f {{.Id}} red').trim();
  const knowsAll = async (host: string): Promise<true> => {
    // A restarted daemon has the names at once, also without gossip.
    const { body } = await callApi(cluster.lab.host(host).paths.socket, 'GET', '/skein/gossip');
    const { peers } = body as { peers: PeerInfo[] };
    const alive = peers.filter(({ state, networks }) => state === 'alive' && networks.includes(network));
    assert.equal(alive.length, hosts.length - 1, JSON.stringify(peers));
    const container = (await cluster.mustAsync(host, 'docker ps -q --filter name=^red')).trim();
    const reached = await cluster.mustAsync(host, ['docker', 'exec', container, 'sh', '-c', countReached]);
    assert.equal(reached, 'up\n'.repeat(hosts.length));
    return true;
  };
  await Promise.all(hosts.map((host) => eventually(`${host} reaches all`, () => knowsAll(host), timeoutMs, 1000)));
}
