/** `skein.policy.from` between real containers: through virtual IPs, in both families, and while a daemon is dead. */
import assert from 'node:assert/strict';
import { eventually } from '../../support/cluster.ts';
import { part } from '../parts.ts';

const webServer = 'trap "exit 0" TERM; mkdir -p /www; echo hello > /www/index.html; httpd -f -p 80 -h /www & wait';
const patienceMs = 90_000;

export const guard = part(
  'rules hold for services and standalone containers, also while a daemon is dead',
  async ({ cluster, context, alone }) => {
    await cluster.mustAsync('node1', 'docker network create -d overlay --attachable --ipv6 front');
    const hosts = { proxy: 'node1', shop: 'node1', blog: 'node2' } as const;
    for (const [name, host] of Object.entries(hosts)) {
      const create = `docker service create -d -q --no-resolve-image --network front --name ${name}`.split(' ');
      await cluster.mustAsync('node1', [
        ...create,
        '--constraint',
        `node.hostname==${host}`,
        'ubuntu',
        'sh',
        '-c',
        webServer,
      ]);
    }
    const taskOf = async (name: keyof typeof hosts): Promise<string> =>
      (
        await cluster.mustAsync(hosts[name], `docker ps -q --filter label=com.docker.swarm.service.name=${name}`)
      ).trim();
    const started = (name: keyof typeof hosts) =>
      eventually(`a task of ${name}`, async () => (await taskOf(name)) || undefined, patienceMs);
    const [proxy, shop, blog] = [await started('proxy'), await started('shop'), await started('blog')];

    /** All clients are on node1. */
    const inside = (client: string, script: string) =>
      cluster.runAsync('node1', ['docker', 'exec', client, 'sh', '-c', script]);
    const answers = async (client: string, address: string, seconds: number): Promise<boolean> =>
      (await inside(client, `printf 'GET / HTTP/1.0\\r\\n\\r\\n' | nc -w ${seconds} ${address} 80`)).stdout.includes(
        'hello',
      );
    const reaches = (client: string, address: string) =>
      eventually(`${client} reaches ${address}`, () => answers(client, address, 5), patienceMs);
    const isCutOff = (client: string, address: string) =>
      eventually(`${client} is cut off from ${address}`, async () => !(await answers(client, address, 1)), patienceMs);
    const setRule = (rule: string): Promise<string> =>
      cluster.mustAsync('node1', [
        'docker',
        'service',
        'update',
        '-d',
        '--label-add',
        `skein.policy.from=${rule}`,
        'blog',
      ]);
    const virtualIps = await eventually(
      'both virtual IPs of blog',
      async () => {
        const found = [...(await inside(proxy, 'nslookup blog')).stdout.matchAll(/Name:\s+blog\nAddress: (\S+)/g)];
        return found.length === 2 ? found.map(([, address = '']) => address) : undefined;
      },
      patienceMs,
    );
    const [virtualIp = ''] = virtualIps;
    for (const address of virtualIps) await reaches(shop, address);

    await context.test('a new rule restarts no task', async () => {
      await setRule('proxy:80, backup');
      for (const address of virtualIps) {
        await isCutOff(shop, address);
        assert.ok(await answers(proxy, address, 30), `the proxy does not reach ${address}`);
      }
      assert.ok(await answers(proxy, 'shop', 30), 'a service without a rule stays open');
      assert.deepEqual([await taskOf('proxy'), await taskOf('shop'), await taskOf('blog')], [proxy, shop, blog]);
    });

    await context.test(
      'a container is known by its name from its first packet on, and by its new one later',
      async () => {
        await cluster.mustAsync('node1', 'docker run -d --name backup --network front ubuntu sleep 100000');
        assert.ok(await answers('backup', virtualIp, 30));
        await cluster.mustAsync('node1', 'docker rename backup visitor');
        await isCutOff('visitor', virtualIp);
        await cluster.mustAsync('node1', 'docker rename visitor backup');
        await reaches('backup', virtualIp);
        await cluster.mustAsync('node1', 'docker rm -f backup');
      },
    );

    await alone();
    await context.test(
      "the server's host keeps its rules without a daemon, and the next daemon takes the new ones",
      async () => {
        const format = '{{.NetworkSettings.Networks.front.IPAddress}}';
        const address = (await cluster.mustAsync('node2', ['docker', 'inspect', '--format', format, blog])).trim();
        await cluster.lab.stopDaemon('node2', 'SIGTERM');
        await setRule('proxy:80, shop:80');
        assert.ok(await answers(proxy, address, 30));
        assert.equal(await answers(shop, address, 2), false);
        await cluster.lab.startDaemon('node2');
        await reaches(shop, address);
        assert.ok(await answers(proxy, address, 30));
        assert.equal(await taskOf('blog'), blog);
      },
    );
    await cluster.mustAsync('node1', 'docker service rm proxy shop blog');
    await cluster.untilGone('shop');
  },
);
