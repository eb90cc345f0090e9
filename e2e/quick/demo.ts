/**
 * `npm run demo`: the story on two hosts in namespaces. It prints each command with its real output, then the path of
 * one ping with the frames that were captured on it.
 */
import { styleText } from 'node:util';
import { injectFault, removeFault } from '../../packages/skein/src/lab/index.ts';
import { Capture } from '../support/capture.ts';
import { Cluster } from '../support/cluster.ts';
import { describeFrame, type Frame } from '../support/frames.ts';
import { startOutsideServer } from '../support/outside.ts';
import { playStory, type Step, type Story } from './story.ts';

const bold = (text: string): string => styleText('bold', text);

function printStep({ host, words, stdout, stderr }: Step): void {
  const command = words.map((word) => (/[\s{}*$]/.test(word) ? `'${word}'` : word)).join(' ');
  console.log(`${bold(`${host}$ ${command}`)}\n${stdout}${stderr}`);
}

/** Where to capture a ping: interface and namespace, in the order of the packet's path. */
interface Place {
  readonly title: string;
  readonly namespace: string;
  readonly link: string;
}

function places(cluster: Cluster, story: Story): Place[] {
  const network = cluster.must('node1', 'docker network ls -q --no-trunc --filter name=uber-net').trim();
  return (['node1', 'node2'] as const).flatMap((node) => {
    const holder = cluster.lab.host(node).holder;
    const pid = cluster.must(node, ['docker', 'inspect', '--format', '{{.State.Pid}}', story.containers[node]]).trim();
    const overlay = `/proc/${holder}/root/run/skein/netns/1-${network.slice(0, 10)}`;
    const way = [
      { title: `${node}: container's veth (eth0)`, namespace: `/proc/${pid}/ns/net`, link: 'eth0' },
      { title: `${node}: bridge br0 in the network's namespace`, namespace: overlay, link: 'br0' },
      { title: `${node}: VTEP vxlan0 in the network's namespace`, namespace: overlay, link: 'vxlan0' },
      { title: `${node}: underlay (eth0 of the host)`, namespace: `/proc/${holder}/ns/net`, link: 'eth0' },
    ];
    return node === 'node1' ? way : way.reverse();
  });
}

function isPing(frame: Frame): boolean {
  return (frame.vxlan?.inner ?? frame).icmp !== undefined;
}

async function showOnePing(cluster: Cluster, story: Story): Promise<void> {
  console.log(bold('The way of one ping, as captured:'));
  console.log('c1 — veth — br0 — vxlan0 (VTEP) ══ UDP 4789 over the underlay ══ vxlan0 (VTEP) — br0 — veth — c2\n');
  const watched = places(cluster, story);
  const captures = watched.map((place) => Capture.start(place.namespace, place.link));
  cluster.must('node1', ['docker', 'exec', story.containers.node1, 'ping', '-c', '1', story.addresses.node2]);
  for (const [index, place] of watched.entries()) {
    const frames = (await captures[index]?.stop()) ?? [];
    console.log(place.title);
    for (const frame of frames.filter(isPing)) console.log(`    ${describeFrame(frame)}`);
  }
  console.log();
}

async function showBrokenConnection(cluster: Cluster): Promise<void> {
  console.log(bold('A firewall rule now separates the two tasks. A trace finds it:\n'));
  const { trace } = await injectFault(cluster.lab, 'input-rule', { from: 'test.1', to: 'test.2' });
  const words = ['skein', 'trace', ...trace];
  printStep({ host: 'node1', words, ...cluster.run('node1', words) });
  await removeFault(cluster.lab, 'input-rule');
}

console.log(
  bold('Two hosts, node1 (172.31.1.5) and node2 (172.31.1.6), in namespaces of this machine, a skeind in each.'),
);
console.log('No registry answers here: the image "ubuntu" is made from Debian\'s busybox.\n');
await using cluster = await Cluster.start('demo', 2);
cluster.skipFinalChecks();
await startOutsideServer(cluster);
const story = await playStory(cluster, 'docker', printStep);
await showOnePing(cluster, story);
await showBrokenConnection(cluster);
for (const words of ['service rm test', 'network rm uber-net', 'network ls']) {
  if (words.startsWith('network rm')) await cluster.untilGone('test');
  const step = { host: 'node1', words: ['docker', ...words.split(' ')], ...cluster.run('node1', `docker ${words}`) };
  printStep(step);
  if (step.exitCode !== 0) throw new Error(`${step.words.join(' ')} failed`);
}
console.log('The lab is taken down again. Your own: packages/skein/bin/skein lab up');
