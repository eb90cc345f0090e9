/** The decisions of `skein cluster`: on hosts, addresses, roles and removals. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import type { ClusterVolume, SwarmNode } from '../../../base/engine-api/index.ts';
import { partOf } from '../../../base/testing.ts';
import type { Client } from '../../client/client.ts';
import { allAddresses, checkInterface, chosenAddresses, interfaceObstacles } from './addresses.ts';
import {
  clockObstacles,
  nameObstacles,
  newcomerObstacles,
  notesOn,
  packageObstacles,
  unsupported,
  wireguardObstacles,
} from './checks.ts';
import { chooseNetwork, type DataPath, type Peer, type Probe, probesBetween } from './network.ts';
import { planRemoval, type Removal } from './remove.ts';
import { candidatesAmong, founderAmong, problemOf, promotions, upgradeOrder } from './roles.ts';
import { type Facts, parseFacts } from './survey.ts';
import { nextPath } from './upgrade-path.ts';

const output = `Welcome to a server
hostname=web-1
kernel=6.8.0-45-generic
system=Linux
system=Ubuntu 24.04.1 LTS
architecture=arm64
glibc=glibc 2.39
free=20000000
address=2: eth0    inet 203.0.113.1/32 metric 100 scope global dynamic eth0\\       valid_lft 5sec preferred_lft 5sec
address=2: eth0    inet6 2001:db8::9/64 scope global temporary dynamic \\       valid_lft 5sec preferred_lft 5sec
address=3: enp7s0    inet 10.0.0.2 peer 10.0.0.1/32 scope global enp7s0\\       valid_lft forever preferred_lft forever
address=4: docker0    inet 172.17.0.1/16 brd 172.17.255.255 scope global docker0\\       valid_lft forever
etcd=3.4.30-1ubuntu0.24.04.2
time=1000
`;
const host = (name: string, facts: Partial<Facts> = {}) => ({
  server: { name },
  facts: { ...parseFacts(output, 1_000_000), hostname: name, ...facts },
});

describe('hosts', () => {
  test('the survey tells system, addresses, clock and etcd', () => {
    const { system, glibc, addresses, clockMs, etcd, swarm, docker } = parseFacts(output, 1_000_000);
    assert.deepEqual(
      [system, glibc, addresses, clockMs, etcd, swarm, docker],
      ['Ubuntu 24.04.1 LTS', '2.39', ['203.0.113.1', '10.0.0.2'], 500, '3.4', undefined, 'none'],
    );
    assert.equal(parseFacts(`${output}etcd=(none)\n`, 0).etcd, '');
    assert.throws(() => parseFacts(output.replace(/^time.*/m, ''), 0), /incomplete/);
  });

  test('--interface chooses by name or subnet, and a new swarm leaves a tailnet alone', async () => {
    const facts = parseFacts(`${output}address=5: tailscale0 inet6 fd7a:115c:a1e0::7/128 scope global\n`, 0);
    const chosen = ['enp7s0', '203.0.113.0/24', 'tailscale0'].map((each) =>
      chosenAddresses(facts, checkInterface(each)),
    );
    assert.deepEqual(chosen, [['10.0.0.2'], ['203.0.113.1'], ['fd7a:115c:a1e0::7']]);
    assert.deepEqual(interfaceObstacles(host('a'), 'eth1'), [
      'a has no address for --interface eth1, but 203.0.113.1 on eth0, 10.0.0.2 on enp7s0',
    ]);
    for (const text of ['', '10.0.0.1', '10.0.0.0/33'])
      assert.throws(() => checkInterface(text), /invalid --interface/);
    const surveyed = { facts, server: { destination: async () => '127.0.0.1' } };
    assert.deepEqual(await allAddresses(surveyed, true), ['203.0.113.1', '10.0.0.2']);
    assert.deepEqual(await allAddresses(surveyed, false), facts.addresses);
  });

  test('a daemon is current only if it runs the installed program', () => {
    const info = 'info={"ServerVersion":"0.2.0","Swarm":{"LocalNodeState":"active"}}';
    const isCurrent = (version: string) =>
      parseFacts(`${output}program=Skein version ${version}\n${info}`, 0).isCurrent;
    assert.deepEqual([isCurrent('0.2.0'), isCurrent('0.3.0')], [true, false]);
  });

  test('each unfit host has an obstacle that names its value', () => {
    const obstacles = (facts: Partial<Facts>): string => {
      const checked = host('a', facts);
      const deb = { version: '0.3.0~dev+2', glibc: '2.35' };
      return [...unsupported(checked), ...packageObstacles(checked, deb), ...newcomerObstacles(checked)].join();
    };
    assert.equal(obstacles({ lacks: ['wireguard'], docker: 'installed', installed: '0.2.0+9' }), '');
    assert.match(
      wireguardObstacles([host('a', { lacks: ['wireguard'] }), host('b')]).join('\n'),
      /^a has a kernel without WireGuard.*--data-path vxlan.*$/,
    );
    assert.match(obstacles({ lacks: ['apt-get'] }), /^a runs Ubuntu 24.04.1 LTS without apt-get/);
    assert.match(obstacles({ lacks: ['vxlan'] }), /^a has a kernel without vxlan/);
    assert.match(obstacles({ architecture: 'armhf' }), /^a is armhf/);
    assert.match(obstacles({ glibc: '2.4' }), /^a has glibc 2.4, but Skein needs 2.35/);
    assert.match(obstacles({ kernel: '5.4.0-1' }), /^a has Linux 5.4.0-1/);
    assert.match(obstacles({ freeBytes: 1e8 }), /^a has 100MB of free disk space/);
    assert.match(obstacles({ installed: '0.2.0+9', isHeld: true }), /^a has its package on hold: run "apt-mark unhold/);
    assert.match(obstacles({ installed: '0.3.0+1' }), /^a has Skein 0.3.0\+1, which is newer/);
    assert.match(obstacles({ docker: 'swarm' }), /skein migrate/);
    assert.match(obstacles({ hasSwarmFiles: true }), /its daemon does not answer/);
  });

  test('host names are unique', () => {
    assert.deepEqual(nameObstacles([host('a'), host('b')], ['c']), []);
    assert.match(nameObstacles([host('a'), host('b', { hostname: 'a' })], []).join(), /^a and b have the same/);
    assert.match(nameObstacles([host('a')], ['a']).join(), /^a and another node have the same/);
  });

  test("a host's wrong clock is an obstacle, and the laptop's only a note", () => {
    const at = (...clocks: number[]) => clocks.map((clockMs, index) => host('abc'.charAt(index), { clockMs }));
    assert.match(clockObstacles(at(0, -9_000, 100)).join('\n'), /^the clock of b is 9 s behind the others[^\n]*$/);
    assert.match(clockObstacles(at(60_000, 0)).join('\n'), /^the clock of a is 60 s ahead of the others[^\n]*$/);
    assert.deepEqual(clockObstacles(at(90_000, 91_000, 92_000)), []);
    assert.deepEqual(notesOn(at(90_000, 91_000, 92_000)), ["the hosts' clocks are 91 s ahead of this machine's"]);
  });
});

describe('the network', () => {
  const peersWith = (...addresses: ((number: number) => string)[]): Peer[] =>
    [1, 2, 3].map((number) => ({ name: `h${number}`, addresses: addresses.map((of) => of(number)), canSend: true }));
  const [open, inside, anchor] = ['203.0.113.', '10.0.0.', '10.19.0.'].map((net) => (n: number) => net + n);
  assert.ok(open && inside && anchor);
  function choose(peers: Peer[], passes: (probe: Probe) => boolean, dataPath?: DataPath) {
    const wish = { dataPath, dataPort: 4789 };
    const probes = probesBetween(peers, wish);
    const network = chooseNetwork(peers, wish, probes, new Set(probes.filter(passes)));
    return [network.dataPath, ...network.addresses.values(), ...network.obstacles].join(' ');
  }

  test('without WireGuard, a private network that connects all hosts gets VXLAN', () => {
    const chosen = choose(peersWith(open, anchor, inside), ({ address }) => !address.startsWith('10.19.'));
    assert.equal(chosen, 'vxlan 10.0.0.1 10.0.0.2 10.0.0.3');
  });

  test('hosts without one get WireGuard, which needs no port 7946', () => {
    const expected = 'wireguard 203.0.113.1 203.0.113.2 203.0.113.3';
    assert.equal(
      choose(peersWith(open), ({ port }) => !port.startsWith('7946')),
      expected,
    );
    const isCutOff = ({ address, from, to }: Probe) => address.startsWith('10.') && [from, to].includes('h3');
    assert.equal(
      choose(peersWith(inside, open), (probe) => !isCutOff(probe)),
      expected,
    );
    assert.match(
      choose(
        peersWith((n) => `100.64.0.${n}`),
        () => true,
      ),
      /^wireguard/,
    );
    assert.equal(
      choose(
        peersWith((n) => `2001:db8::${n}`),
        () => true,
      ),
      'wireguard 2001:db8::1 2001:db8::2 2001:db8::3',
    );
  });

  test('the user may choose either', () => {
    assert.match(
      choose(peersWith(open, inside), () => true, 'wireguard'),
      /^wireguard 10.0.0.1 /,
    );
    assert.match(
      choose(peersWith(open), () => true, 'vxlan'),
      /^vxlan 203.0.113.1 /,
    );
  });

  test('a closed port is named with its pair, and does not change the data path', () => {
    const isClosed = ({ from, to, port }: Probe) => `${from} ${to} ${port}` === 'h1 h3 7946/udp';
    const chosen = choose(peersWith(open, inside), (probe) => !isClosed(probe));
    assert.match(chosen, /^vxlan .* h1 does not reach h3 at 10.0.0.3 on 7946\/udp\nOpen 2377\/tcp, /);
  });

  test('hosts need a common address family', () => {
    assert.match(
      choose(
        peersWith((n) => (n === 1 ? '2001:db8::1' : open(n))),
        () => true,
      ),
      /h1 has 2001:db8::1; /,
    );
  });

  test('a single host with a public address stays open for hosts elsewhere', () => {
    assert.equal(
      choose(peersWith(inside, open).slice(0, 1), () => true),
      'wireguard 203.0.113.1',
    );
    assert.equal(
      choose(peersWith(inside).slice(0, 1), () => true),
      'vxlan 10.0.0.1',
    );
  });

  test('an upgrade changes to WireGuard on a public data path address, unless the user has chosen VXLAN', async () => {
    const host = (name: string, address: string, dataPath: string) => {
      const client = partOf<Client>({ text: async () => JSON.stringify({ node: { address, dataPath } }) });
      return { name, daemon: { ask: <Result>(requests: (client: Client) => Promise<Result>) => requests(client) } };
    };
    const after = async (dataPath: string, DataPath?: string, flag?: DataPath) => {
      const hosts = [host('a', '203.0.113.1', '10.0.0.1'), host('b', '10.0.0.2', dataPath)];
      return (await nextPath(DataPath ? { DataPath } : {}, hosts, flag))?.dataPath;
    };
    for (const address of ['203.0.113.2', '100.64.0.2', '2001:db8::2']) assert.equal(await after(address), 'wireguard');
    for (const address of ['172.31.1.6', 'fd00::2', '127.0.0.1']) assert.equal(await after(address), undefined);
    for (const path of ['vxlan', 'wireguard']) assert.equal(await after('203.0.113.2', path), undefined);
    assert.equal(await after('203.0.113.2', undefined, 'vxlan'), 'vxlan');
    await assert.rejects(after(''), /cannot tell whether b has a public address.*--data-path/);
  });

  test('a manager gets only connections to its own ports', () => {
    const manager = { name: 'm', addresses: ['10.0.0.9'], managerPort: 2400, canSend: false };
    const probes = probesBetween([manager, ...peersWith(inside).slice(0, 1)], { dataPath: 'vxlan', dataPort: 4789 });
    assert.deepEqual(
      probes.map(({ to, port }) => `${to} ${port}`),
      ['m 2400/tcp', 'm 7946/tcp'],
    );
  });
});

/** @param traits of `leader`, `manager`, `down`, `foreign` and `etcd-VERSION`. */
function node(name: string, traits = ''): SwarmNode {
  const has = (trait: string) => traits.includes(trait);
  const isManager = has('leader') || has('manager');
  const Plugins = [{ Name: 'etcd' }, { Name: /etcd-\S+/.exec(traits)?.[0] ?? 'etcd-3.5' }];
  return {
    ID: name,
    Spec: { Role: isManager ? 'manager' : 'worker', Labels: has('foreign') ? {} : { 'skein.ssh': `ssh://${name}` } },
    Description: { Hostname: name, Engine: { Plugins } },
    Status: { State: has('down') ? 'down' : 'ready' },
    ...(isManager && {
      ManagerStatus: { Leader: has('leader'), Reachability: has('down') ? 'unreachable' : 'reachable' },
    }),
  };
}

describe('roles', () => {
  const promoted = (...nodes: SwarmNode[]) =>
    promotions(candidatesAmong(nodes))
      .map(({ name }) => name)
      .join();

  test('a swarm has one manager or three', () => {
    const leader = node('a', 'leader');
    assert.equal(promoted(leader, node('b')), '');
    assert.equal(promoted(leader, node('b'), node('c'), node('d')), 'b,c');
    assert.equal(promoted(leader, node('b', 'manager'), node('c'), node('d')), 'c');
    assert.equal(promoted(leader, node('b', 'manager'), node('c', 'manager'), node('d')), '');
    assert.equal(promoted(leader, node('b', 'down'), node('c', 'foreign'), node('d', 'etcd-3.4'), node('e')), '');
  });

  test('the host with the oldest etcd creates the swarm, so that the others can join it', () => {
    const founder = (...versions: string[]) =>
      founderAmong(versions.map((etcd, index) => ({ name: 'abcd'.charAt(index), etcd, isManager: false })))?.name;
    assert.equal(founder('3.5', '3.4', '3.5'), 'b');
    assert.equal(founder('3.3', '3.4', '3.4', '3.5'), 'b');
    assert.equal(founder('', '', ''), 'a');
  });

  test('an upgrade takes followers, then the leader, then workers', () => {
    const nodes = [node('a10'), node('a9'), node('b', 'leader'), node('d', 'manager'), node('c', 'manager')];
    assert.deepEqual(
      upgradeOrder(nodes).map(({ ID }) => ID),
      ['c', 'd', 'b', 'a9', 'a10'],
    );
  });

  test('a node that is ready may still be unhealthy', () => {
    assert.equal(problemOf(node('a', 'manager')), undefined);
    assert.match(problemOf({ ...node('a', 'manager'), ManagerStatus: null }) ?? '', /not reachable/);
    assert.match(
      problemOf({ ...node('a'), Status: { State: 'ready', Message: 'daemon is restarting' } }) ?? '',
      /restarting/,
    );
  });
});

describe('a removal', () => {
  const drain = { Moves: [], Tasks: [], Unused: [], Obstacles: [] };
  const plan = (nodes: [SwarmNode, ...SwarmNode[]], rest: Partial<Removal> = {}) =>
    planRemoval({
      node: nodes[0],
      nodes,
      state: 'member',
      drain,
      volumes: [],
      containers: [],
      isForced: false,
      ...rest,
    });
  const managers = [node('a', 'leader'), node('b', 'manager'), node('c', 'manager')] as const;

  test('gives the role to a worker, or says that two managers stay', () => {
    assert.match(plan([...managers, node('d')]).steps.join(), /make d a manager/);
    assert.match(plan([managers[0], node('d')]).steps.join(), /make d a manager/);
    assert.match(plan([...managers]).notes.join(), /two managers stay/);
    assert.deepEqual(plan([node('d'), ...managers, node('e')]).steps, ['remove the worker d from the swarm']);
  });

  test('never costs the quorum, even with --force', () => {
    const obstacles = (...nodes: [SwarmNode, ...SwarmNode[]]) => plan(nodes, { isForced: true }).obstacles.join();
    assert.match(obstacles(managers[0], managers[1], node('c', 'manager down')), /no quorum: .* remove c$/);
    assert.match(obstacles(managers[0]), /only manager/);
    assert.equal(obstacles(node('c', 'manager down'), managers[0], managers[1]), '');
  });

  test('needs --force for data that no other node gets', () => {
    const volume = (Name: string, State: ClusterVolume['State'], rest = {}) => ({
      Name,
      State,
      NodeID: 'a',
      Node: 'a',
      Size: 1,
      Users: [],
      ...rest,
    });
    const volumes = [
      volume('moves', 'current'),
      volume('nfs', 'current'),
      volume('moved', 'stale', { Moved: true }),
      volume('elsewhere', 'untracked', { NodeID: 'b' }),
      volume('unused', 'current'),
      volume('failed-over', 'stale'),
      volume('own', 'untracked'),
    ];
    const Moves = [{ Volumes: ['moves'], NodeID: 'b', Node: 'b', Bytes: 1 }];
    const request = { volumes, drain: { ...drain, Moves, Unused: ['unused'] } };
    assert.match(plan([...managers], request).obstacles.join(), /volumes: unused, failed-over, own\. .*--force/s);
    assert.deepEqual(plan([...managers], { ...request, isForced: true }).obstacles, []);
    const down = { volumes: volumes.slice(0, 1), drain: undefined, state: { absence: 'it is down' } };
    assert.match(plan([...managers], down).obstacles.join(), /because it is down\n.*volumes: moves\./);
  });

  test('does not force a volume that cannot move', () => {
    const stuck = { drain: { ...drain, Obstacles: ['no room'] }, isForced: true };
    assert.deepEqual(plan([...managers], stuck).obstacles, ['no room']);
  });
});
