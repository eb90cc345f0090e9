import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { SwarmNode } from '../../../base/engine-api/index.ts';
import { chosenNodes, rebootPlan } from './reboot-plan.ts';
import { nameOf } from './roles.ts';

const node = (name: string, status?: 'leader' | 'reachable' | 'unreachable'): SwarmNode => ({
  ID: `id-${name}`,
  Description: { Hostname: name },
  Spec: { Role: status ? 'manager' : 'worker', Labels: { 'skein.ssh': `ssh://root@${name}` } },
  Status: { State: 'ready' },
  ...(status && {
    ManagerStatus: { Leader: status === 'leader', Reachability: status === 'leader' ? 'reachable' : status },
  }),
});
const planOf = (nodes: SwarmNode[], names: string[]) =>
  rebootPlan(
    nodes,
    chosenNodes(nodes, names).map((each) => ({ node: each, tasks: { Moving: [], Staying: [], Obstacles: [] } })),
  );

test('hosts are named by name, ID or ssh address, and each reboots once', () => {
  const nodes = [node('a', 'leader'), node('b', 'reachable'), node('c')];
  assert.deepEqual(chosenNodes(nodes, ['c', 'ssh://root@a/', 'id-b', 'a']).map(nameOf), ['b', 'a', 'c']);
  assert.throws(() => chosenNodes(nodes, ['x']), /x is not a node of this swarm: its nodes are a, b, c/);
});

test('a manager that is away is an obstacle, and the only manager gets a warning', () => {
  const three = [node('a', 'leader'), node('b', 'reachable'), node('c', 'unreachable')];
  assert.deepEqual(planOf(three, ['b']).obstacles, ['the manager c is not reachable']);
  const one = [node('a', 'leader'), node('b')];
  assert.match(planOf(one, []).notes.join(), /the swarm has no leader while a reboots/);
  assert.deepEqual(planOf(one, ['b']).notes, []);
});
