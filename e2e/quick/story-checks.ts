/** Checks the output of the story's commands. */
import assert from 'node:assert/strict';
import type { Story } from './story.ts';

function rows(table: string): string[] {
  return table.trimEnd().split('\n').slice(1);
}

export function checkNodes(story: Story): void {
  const lines = rows(story.find('node1', 'node ls').stdout);
  assert.equal(lines.length, 2, lines.join('\n'));
  assert.match(lines[0] ?? '', /^[0-9a-z]{25} \* +node1 +Ready +Active +Leader/);
  assert.match(lines[1] ?? '', /^[0-9a-z]{25} +node2 +Ready +Active/);
}

export function checkVisibility(story: Story): void {
  const names = (host: string, nth: number): string[] =>
    rows(story.find(host, 'network ls', nth).stdout).map((line) => line.split(/ {2,}/)[1] ?? '');
  assert.ok(names('node1', 0).includes('uber-net'), story.find('node1', 'network ls').stdout);
  assert.ok(names('node1', 0).includes('ingress'));
  assert.ok(!names('node2', 0).includes('uber-net'), story.find('node2', 'network ls').stdout);
  assert.ok(names('node2', 1).includes('uber-net'), story.find('node2', 'network ls', 1).stdout);
  assert.ok(names('node2', 1).includes('docker_gwbridge'));
}

export function checkService(story: Story): void {
  const created = story.find('node1', 'service create').stdout;
  assert.match(created, /^[0-9a-z]{25}\n/);
  assert.match(created, /overall progress: 2 out of 2 tasks/);
  assert.match(created, /verify: Service [0-9a-z]{25} converged/);
  assert.match(rows(story.find('node1', 'service ls').stdout)[0] ?? '', /test +replicated +2\/2 +ubuntu:latest/);
  const tasks = rows(story.find('node1', 'service ps').stdout);
  assert.deepEqual(
    tasks
      .map((line) => /(test\.\d) +ubuntu:latest +(node\d) +Running +Running/.exec(line)?.slice(1, 3).join(' '))
      .map((task) => task?.split(' ')[0])
      .sort(),
    ['test.1', 'test.2'],
    tasks.join('\n'),
  );
  assert.deepEqual(tasks.map((line) => /node\d/.exec(line)?.[0]).sort(), ['node1', 'node2'], tasks.join('\n'));
}

interface NetworkInspect {
  readonly IPAM: { readonly Config: readonly { readonly Subnet: string; readonly Gateway: string }[] };
  readonly Containers: Readonly<
    Record<string, { readonly Name: string; readonly IPv4Address: string; readonly MacAddress: string }>
  >;
  readonly Options: Readonly<Record<string, string>>;
  readonly Peers: readonly { readonly IP: string }[];
}

export function checkNetwork(story: Story): void {
  const [network] = JSON.parse(story.find('node1', 'network inspect').stdout) as NetworkInspect[];
  assert.ok(network);
  assert.deepEqual(network.IPAM.Config, [{ Subnet: '10.0.1.0/24', Gateway: '10.0.1.1' }]);
  assert.equal(network.Options['com.docker.network.driver.overlay.vxlanid_list'], '4097');
  const own = Object.values(network.Containers).find((container) => container.Name.startsWith('test.'));
  assert.equal(own?.IPv4Address, `${story.addresses.node1}/24`);
  assert.match(own?.MacAddress ?? '', /^02:42:0a:00:01:/);
  assert.deepEqual(network.Peers.map((peer) => peer.IP).sort(), ['172.31.1.5', '172.31.1.6']);
}

export function checkPing(story: Story): void {
  const ping = story.find('node1', 'ping -c 4').stdout;
  assert.match(ping, /4 packets transmitted, 4 packets received, 0% packet loss/, ping);
  const hops = rows(story.find('node1', 'traceroute').stdout);
  assert.equal(hops.length, 1, hops.join('\n'));
  assert.match(hops[0] ?? '', /^ 1 {2}test\.\d\.[0-9a-z]{25}\.uber-net \(10\.0\.1\.\d+\)/);
}

export function checkNames(story: Story): void {
  assert.match(story.find('node1', 'nslookup test').stdout, /Address: 10\.0\.1\.2\b/);
  const tasks = story.find('node1', 'nslookup tasks.test').stdout;
  for (const address of Object.values(story.addresses)) assert.ok(tasks.includes(`Address: ${address}\n`), tasks);
  assert.match(
    story.find('node1', `nslookup ${story.addresses.node2}`).stdout,
    /name = test\.\d\.[0-9a-z]{25}\.uber-net/,
  );
  assert.match(story.find('node1', 'resolv.conf').stdout, /nameserver 127\.0\.0\.11\n/);
}
