/** Networks of single hosts, with traffic between two hosts: bridge options, macvlan for services, and static addresses. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Cluster, eventually } from '../../support/cluster.ts';

type Host = 'node1' | 'node2';
const hosts: readonly Host[] = ['node1', 'node2'];

test('bridges, macvlan networks of the swarm and static addresses', async (context) => {
  await using cluster = await Cluster.start('node-networks', 2, { managers: 1 });
  const shell = (host: Host, script: string): string => {
    const { stdout, stderr } = cluster.run(host, ['sh', '-c', script]);
    return (stdout + stderr).trim();
  };
  const docker = (host: Host, words: string): string => cluster.must(host, `docker ${words}`).trim();

  await context.test('a network publishes ports on its own address, and keeps its containers apart', () => {
    const option = (text: string): string => `-o com.docker.network.bridge.${text}`;
    docker('node1', `network create ${option('host_binding_ipv4=127.0.0.1')} ${option('enable_icc=false')} apart`);
    docker('node1', 'run -d --name web --network apart -p 8077:80 ubuntu httpd -f -p 80 -h /etc');
    assert.equal(docker('node1', 'port web'), '80/tcp -> 127.0.0.1:8077');
    const get = (address: string): string => `curl -s -m 2 http://${address}:8077/os-release | head -c 6`;
    assert.equal(shell('node1', get('127.0.0.1')), 'PRETTY');
    assert.equal(shell('node2', get('172.31.1.5')), '');
    const ask = 'ping -c1 -W1 web; wget -T2 -qO- http://web/hostname || echo no answer';
    const answers = shell('node1', `docker run --rm --network apart ubuntu sh -c '${ask}'`);
    assert.match(answers, / 100% packet loss.*no answer/s);
  });

  await context.test('a service has a macvlan network with settings of each node', async () => {
    const create = 'network create -d macvlan --scope swarm';
    const lan = '-o parent=eth0 --subnet 172.31.1.0/24 --gateway 172.31.1.1';
    assert.match(shell('node1', `docker ${create} ${lan} lan`), /give out the same addresses.*--config-from/);
    assert.match(shell('node1', `docker ${create} --config-from settings lan`), /"settings" does not exist/);
    for (const [index, host] of hosts.entries()) {
      docker(host, `network create --config-only ${lan} --ip-range 172.31.1.${192 + 16 * index}/28 settings`);
    }
    docker('node1', `${create} --config-from settings lan`);
    docker('node1', 'service create --detach --name task --mode global --network lan ubuntu sleep 1000');
    const inside = (host: Host, command: string): string =>
      shell(host, `docker exec $(docker ps -q --filter label=com.docker.swarm.service.name=task) ${command}`);
    for (const [host, address, other] of [
      ['node1', '172.31.1.192', '172.31.1.208'],
      ['node2', '172.31.1.208', '172.31.1.192'],
    ] as const) {
      await eventually(`${host} reaches ${other}`, () =>
        inside(host, `ping -c1 -W1 ${other}`).includes(' 0% packet loss') ? true : undefined,
      );
      assert.match(inside(host, 'nslookup -type=a task'), new RegExp(`Address: ${address}`), 'the name of the service');
      assert.match(inside(host, 'ip -o -4 address'), new RegExp(`eth0 +inet ${address}/24`));
      assert.match(docker(host, 'network inspect lan'), /"Scope": "swarm",\s+"Driver": "macvlan"/);
      assert.match(shell(host, 'docker network rm settings'), /configuration network "settings" is in use/);
    }
    docker('node1', 'service rm task');
    await cluster.untilGone('task');
    await eventually('node2 has removed the network', () =>
      docker('node2', 'network ls').includes(' lan ') ? undefined : true,
    );
    docker('node1', 'network rm lan');
    for (const host of hosts) docker(host, 'network rm settings');
  });

  await context.test('load balancers of nodes leave the first addresses to containers', () => {
    docker('node1', 'network create -d overlay --attachable --subnet 10.77.7.0/24 --gateway 10.77.7.254 fixed');
    docker('node1', 'run -d --name first --network fixed --ip 10.77.7.2 ubuntu sleep 1000');
    docker('node2', 'run -d --name second --network fixed --ip 10.77.7.3 ubuntu sleep 1000');
    assert.match(docker('node2', 'exec second ping -c1 -W3 10.77.7.2'), / 0% packet loss/);
    const taken = shell('node2', 'docker run --rm --network fixed --ip 10.77.7.253 ubuntu true');
    assert.match(taken, /address 10\.77\.7\.253 of network fixed belongs to the load balancer of node node1/);
  });
});
