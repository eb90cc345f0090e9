/** Networks of single hosts, with traffic between two hosts: bridge options, macvlan for services, and static addresses. */
import assert from 'node:assert/strict';
import { eventually } from '../../support/cluster.ts';
import { part } from '../parts.ts';
import { type Host, hosts } from './commands.ts';

export const nodeNetworks = part(
  'bridges, macvlan networks of the swarm and static addresses',
  async ({ cluster, context }) => {
    const shell = async (host: Host, script: string): Promise<string> => {
      const { stdout, stderr } = await cluster.runAsync(host, ['sh', '-c', script]);
      return (stdout + stderr).trim();
    };
    const docker = async (host: Host, words: string): Promise<string> =>
      (await cluster.mustAsync(host, `docker ${words}`)).trim();

    await context.test('a network publishes ports on its own address, and keeps its containers apart', async () => {
      const option = (text: string): string => `-o com.docker.network.bridge.${text}`;
      await docker(
        'node1',
        `network create ${option('host_binding_ipv4=127.0.0.1')} ${option('enable_icc=false')} apart`,
      );
      await docker('node1', 'run -d --name inward --network apart -p 8077:80 ubuntu httpd -f -p 80 -h /etc');
      assert.equal(await docker('node1', 'port inward'), '80/tcp -> 127.0.0.1:8077');
      const get = (address: string): string => `curl -s -m 2 http://${address}:8077/os-release | head -c 6`;
      await eventually('the server answers', async () => (await shell('node1', get('127.0.0.1'))) === 'PRETTY');
      assert.equal(await shell('node2', get('172.31.1.5')), '');
      const ask = 'ping -c1 -W1 inward; wget -T2 -qO- http://inward/hostname || echo no answer';
      const answers = await shell('node1', `docker run --rm --network apart ubuntu sh -c '${ask}'`);
      assert.match(answers, / 100% packet loss.*no answer/s);
    });

    await context.test('a service has a macvlan network with settings of each node', async () => {
      const create = 'network create -d macvlan --scope swarm';
      const lan = '-o parent=eth0 --subnet 172.31.1.0/24 --gateway 172.31.1.1';
      assert.match(await shell('node1', `docker ${create} ${lan} lan`), /give out the same addresses.*--config-from/);
      assert.match(await shell('node1', `docker ${create} --config-from settings lan`), /"settings" does not exist/);
      for (const [index, host] of hosts.entries()) {
        await docker(host, `network create --config-only ${lan} --ip-range 172.31.1.${192 + 16 * index}/28 settings`);
      }
      await docker('node1', `${create} --config-from settings lan`);
      await docker(
        'node1',
        'service create --detach --name task --mode global --stop-grace-period 0s --network lan ubuntu sleep 1000',
      );
      const inside = (host: Host, command: string): Promise<string> =>
        shell(host, `docker exec $(docker ps -q --filter label=com.docker.swarm.service.name=task) ${command}`);
      for (const [host, address, other] of [
        ['node1', '172.31.1.192', '172.31.1.208'],
        ['node2', '172.31.1.208', '172.31.1.192'],
      ] as const) {
        await eventually(`${host} reaches ${other}`, async () =>
          (await inside(host, `ping -c1 -W1 ${other}`)).includes(' 0% packet loss') ? true : undefined,
        );
        assert.match(
          await inside(host, 'nslookup -type=a task'),
          new RegExp(`Address: ${address}`),
          'the name of the service',
        );
        assert.match(await inside(host, 'ip -o -4 address'), new RegExp(`eth0 +inet ${address}/24`));
        assert.match(await docker(host, 'network inspect lan'), /"Scope": "swarm",\s+"Driver": "macvlan"/);
        assert.match(await shell(host, 'docker network rm settings'), /configuration network "settings" is in use/);
      }
      await docker('node1', 'service rm task');
      await cluster.untilGone('task');
      await eventually('node2 has removed the network', async () =>
        (await docker('node2', 'network ls')).includes(' lan ') ? undefined : true,
      );
      await docker('node1', 'network rm lan');
      for (const host of hosts) await docker(host, 'network rm settings');
    });

    await context.test('load balancers of nodes leave the first addresses to containers', async () => {
      await docker('node1', 'network create -d overlay --attachable --subnet 10.76.7.0/24 --gateway 10.76.7.254 fixed');
      await docker('node1', 'run -d --name first --network fixed --ip 10.76.7.2 ubuntu sleep 1000');
      await docker('node2', 'run -d --name second --network fixed --ip 10.76.7.3 ubuntu sleep 1000');
      assert.match(await docker('node2', 'exec second ping -c1 -W20 10.76.7.2'), / 0% packet loss/);
      const taken = await shell('node2', 'docker run --rm --network fixed --ip 10.76.7.253 ubuntu true');
      assert.match(taken, /address 10\.76\.7\.253 of network fixed belongs to the load balancer of node node1/);
    });
  },
);
