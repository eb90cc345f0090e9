/** A daemon is killed while a service is removed. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Nftables } from '@skein/netlink';
import { silentLogger } from '../../../base/index.ts';
import { eventually } from '../../../base/testing.ts';
import { createLoadBalancer } from '../balancer.ts';
import { entranceOf, greeting, networkId, type TestSegment, ToldGossip } from '../testing.ts';
import type { LoadBalancer } from '../types.ts';
import { hosts, ports, publish, publishedPort, scene, targetPort, taskAddress } from './testing.ts';

const removed = { address: '10.88.0.12', port: 9999 };
const removedPorts = [{ protocol: 'tcp', targetPort, publishedPort: removed.port, name: '' }] as const;
const removedTask = { virtualIp: '', ingressPorts: removedPorts };

function isOpen(segment: TestSegment, port: number): boolean {
  using nft = Nftables.open(segment.get('host'));
  return JSON.stringify(nft.list({ family: 'ip', name: 'skein-ports' })).includes(`port-tcp-${port}`);
}

/** @returns a host with the rules of a dead daemon: the port of a running service, and that of the removed one. */
async function afterKill(isDraining: boolean): Promise<TestSegment> {
  const all = await scene('removed');
  await using _balancer = all.balancer;
  all.gossip.tell(removed.address, removedTask, isDraining);
  await publish(all, false);
  await eventually('both ports are open', () => isOpen(all.segment, removed.port));
  return all.segment;
}

/** Its grace outlasts the test. */
const restart = (segment: TestSegment): LoadBalancer =>
  createLoadBalancer({ logger: silentLogger(), hostNamespace: segment.get('host'), lostGraceMs: 3_600_000 });

async function assertOnlyRemovedPortCloses(segment: TestSegment): Promise<void> {
  await eventually('the removed port is closed', () => !isOpen(segment, removed.port));
  assert.match(await greeting(segment.get('outside'), hosts.asked, publishedPort), /^task /);
}

/** How the next daemon learns that the task has ended. */
const news: Record<string, (balancer: LoadBalancer, gossip: ToldGossip) => void> = {
  gossip: (_, gossip) => gossip.tellDeleted(removed.address, removedTask),
  'its own host': (balancer) => balancer.forgetTask({ networkId, address: removed.address, ports: removedPorts }),
};

for (const isDraining of [true, false]) {
  for (const [source, tell] of Object.entries(news)) {
    const task = isDraining ? 'draining' : 'running';
    test(`a restarted daemon closes the port of a ${task} task when ${source} reports its end`, async (t) => {
      for (const [at, moment] of ['before it joins', 'before the entrance opens', 'afterwards'].entries()) {
        t.diagnostic(moment);
        await using segment = await afterKill(isDraining);
        await using balancer = restart(segment);
        const gossip = new ToldGossip();
        const steps = [
          () => balancer.joinCluster(gossip.asNetworkDB()),
          () => balancer.setEntrance(entranceOf(segment)),
        ];
        for (const step of steps.toSpliced(at, 0, () => tell(balancer, gossip))) step();
        await assertOnlyRemovedPortCloses(segment);
      }
    });
  }
}

const runningTask = { virtualIp: '', ingressPorts: ports.map((each) => ({ ...each, name: '' })) };
/** Deleted records that resemble the running task, whose own record has not arrived. */
const predecessors: Record<string, (gossip: ToldGossip) => void> = {
  'its port': (gossip) => gossip.tellDeleted('10.88.0.13', runningTask),
  'its address': (gossip) => gossip.tellDeleted(taskAddress, removedTask),
  'both, if the address is in use': (gossip) => {
    gossip.tellDeleted(taskAddress, runningTask);
    gossip.tellPeer(taskAddress);
  },
};

for (const [shared, tell] of Object.entries(predecessors)) {
  test(`a restarted daemon keeps a task despite a deleted record with ${shared}`, async () => {
    await using segment = await afterKill(true);
    await using balancer = restart(segment);
    const gossip = new ToldGossip();
    balancer.joinCluster(gossip.asNetworkDB());
    tell(gossip);
    balancer.setEntrance(entranceOf(segment));
    gossip.tellDeleted(removed.address, removedTask);
    await assertOnlyRemovedPortCloses(segment);
  });
}
