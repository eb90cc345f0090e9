/** The walk-through on a two-host lab, with the real docker command and with skein. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Capture, captured } from '../support/capture.ts';
import { type Client, Cluster, eventually } from '../support/cluster.ts';
import { commandsOf } from '../support/guide.ts';
import { outsideGreeting, startOutsideServer } from '../support/outside.ts';
import { playStory, type Story } from './story.ts';
import { checkNames, checkNetwork, checkNodes, checkPing, checkService, checkVisibility } from './story-checks.ts';

const clients: readonly Client[] = ['docker', 'skein'];

for (const client of clients) {
  test(`the story plays with ${client}: init, join, network, service, ping and traceroute through VXLAN`, async (context) => {
    await using cluster = await Cluster.start(`walk-${client}`, 2);
    await startOutsideServer(cluster);
    const story = await playStory(cluster, client, () => undefined);

    await context.test('the tutorial shows commands of this story', () => {
      const general = (line: string): string => line.replace(/^\w+ |SWMTKN\S+|\b[0-9a-f]{12}\b|10\.0\.1\.\d+/g, '…');
      const played = story.steps.map(({ words }) => general(words.join(' ')));
      for (const line of commandsOf('docs/start/tutorial.md#the-story', 8))
        assert.ok(played.includes(general(line)), line);
    });
    await context.test('init and join print the tokens and confirm', () => {
      assert.match(
        story.find('node1', 'swarm init').stdout,
        /^Swarm initialized: current node \([0-9a-z]{25}\) is now a manager\.\n\nTo add a worker to this swarm, run the following command:\n\n {4}\S+ swarm join --token SWMTKN-1-[0-9a-z]{50}-[0-9a-z]{25} 172\.31\.1\.5:2377\n/,
      );
      assert.equal(story.find('node2', 'swarm join').stdout, 'This node joined a swarm as a worker.\n');
    });
    await context.test('node ls shows both hosts as ready, and marks the leader', () => checkNodes(story));
    await context.test('node2 lists uber-net only once a task runs there', () => checkVisibility(story));
    await context.test('the service converges and service ps shows a task on each node', () => checkService(story));
    await context.test('network inspect shows subnet, VNI, endpoints and peers', () => checkNetwork(story));
    await context.test('4 of 4 pings, and one hop by its DNS name', () => checkPing(story));
    await context.test('DNS answers with the virtual IP, the tasks, and the PTR name', () => checkNames(story));
    await context.test('a container reaches the outside, masqueraded', () => {
      assert.equal(story.find('node1', 'wget').stdout, `${outsideGreeting}, 172.31.1.5\n`);
    });
    await context.test('the underlay carries the VNI and the inner ICMP', () => checkFrames(cluster, client, story));
    await context.test('the doctor passes, also the checks of symptoms', async () => {
      const line = await eventually('the doctor passes', () => cluster.must('node1', 'skein doctor'), 90_000);
      assert.match(line, /^2 nodes, 1 service, 2 tasks: all 18 checks passed\./);
    });
    await context.test('service rm and network rm remove everything', () => checkRemoval(cluster, client));
  });
}

async function checkFrames(cluster: Cluster, client: Client, story: Story): Promise<void> {
  const network = cluster
    .must('node1', [client, 'network', 'ls', '-q', '--no-trunc', '--filter', 'name=uber-net'])
    .trim();
  const overlay = `/proc/${cluster.lab.host('node1').holder}/root/run/skein/netns/1-${network.slice(0, 10)}`;
  const [bridge, vtep, underlay] = [
    Capture.start(overlay, 'br0'),
    Capture.start(overlay, 'vxlan0'),
    Capture.start(cluster.lab.host('node1').networkNamespace, 'eth0'),
  ];
  cluster.must('node1', [client, 'exec', story.containers.node1, 'ping', '-c', '1', story.addresses.node2]);
  for (const frames of [await bridge.stop(), await vtep.stop()]) {
    for (const type of ['echo request', 'echo reply'])
      assert.ok(
        frames.some((frame) => frame.icmp?.type === type),
        captured(frames),
      );
  }
  const frames = await underlay.stop();
  const request = frames.find((frame) => frame.vxlan?.inner.icmp?.type === 'echo request');
  assert.ok(request, captured(frames));
  assert.equal(request.sourceIp, '172.31.1.5');
  assert.equal(request.destinationIp, '172.31.1.6');
  assert.equal(request.udp?.destinationPort, 4789);
  assert.equal(request.vxlan?.vni, 4097);
  assert.equal(request.vxlan?.inner.sourceIp, story.addresses.node1);
  assert.equal(request.vxlan?.inner.destinationIp, story.addresses.node2);
  assert.ok(
    frames.some((frame) => frame.vxlan?.inner.icmp?.type === 'echo reply'),
    captured(frames),
  );
}

async function checkRemoval(cluster: Cluster, client: Client): Promise<void> {
  assert.equal(cluster.must('node1', [client, 'service', 'rm', 'test']), 'test\n');
  await eventually('no container is left', () => {
    const left = ['node1', 'node2'].map((host) => cluster.must(host, [client, 'container', 'ls', '-aq'])).join('');
    return left === '' ? true : undefined;
  });
  await eventually(
    'the network can be removed',
    () => cluster.run('node1', [client, 'network', 'rm', 'uber-net']).exitCode === 0 || undefined,
  );
  assert.ok(!cluster.must('node1', [client, 'network', 'ls']).includes('uber-net'));
  assert.ok(!cluster.must('node2', [client, 'network', 'ls']).includes('uber-net'));
}
