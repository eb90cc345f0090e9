/**
 * Virtual IPs at connect time, with real containers, whose processes are in the cgroup that the programs are attached
 * to.
 */
import assert from 'node:assert/strict';
import { access } from 'node:fs/promises';
import { join } from 'node:path';
import { eventually } from '../../support/cluster.ts';
import { part } from '../parts.ts';
import { running } from './clients.ts';

const who = join(import.meta.dirname, '../../support/who.ts');
const webServer = 'mkdir -p /www; hostname > /www/index.html; exec httpd -f -p 80 -h /www';
const healthCheck = [
  '--health-cmd=wget -q -O /dev/null http://127.0.0.1/',
  '--health-start-interval=500ms',
  '--health-start-period=5m',
  '--health-interval=1h',
];
const unifiedHierarchies = ['/sys/fs/cgroup/cgroup.controllers', '/sys/fs/cgroup/unified/cgroup.controllers'];

export const connectTime = part(
  'connections are redirected to tasks at connect time, also after the daemon was killed and restarted',
  async ({ cluster, context, alone }) => {
    if (!(await hasUnifiedCgroups())) return context.skip('this host has no cgroups of version 2');
    await cluster.mustAsync('node1', 'docker network create -d overlay --attachable near');
    const create = [
      'docker',
      'service',
      'create',
      '-d',
      '-q',
      '--no-resolve-image',
      '--network',
      'near',
      '--constraint=node.hostname==node1',
      '--stop-grace-period=0s',
    ];
    await cluster.mustAsync('node1', [
      ...create,
      '--name',
      'site',
      '--replicas',
      '3',
      ...healthCheck,
      'ubuntu',
      'sh',
      '-c',
      webServer,
    ]);
    await cluster.mustAsync('node1', 'docker run -d --name caller --network near ubuntu sleep 100000');
    const inClient = async (script: string): Promise<string> =>
      (await cluster.runAsync('node1', ['docker', 'exec', 'caller', 'sh', '-c', script])).stdout;
    // A connection that waits for a task would give the client a table.
    await running(cluster, 'site', 3);
    const virtualIp = await eventually(
      'the name site',
      async () => /Name:\s+site\nAddress: (\S+)/.exec(await inClient('nslookup site'))?.[1],
    );
    /** @returns how often each task answered. Failed requests count under an empty name. */
    const counts = async (requests: number): Promise<Record<string, number>> => {
      const request = `printf 'GET / HTTP/1.0\\r\\n\\r\\n' | nc -w 3 ${virtualIp} 80 2>&1 | tail -n 1`;
      const answers = await inClient(`for i in $(seq ${requests}); do ${request}; done`);
      return countOf(answers.trim().split('\n'));
    };
    await eventually(
      'three tasks answer',
      async () => (Object.keys(await counts(6)).length === 3 ? true : undefined),
      60_000,
    );
    assert.deepEqual(Object.values(await counts(30)).sort(), [10, 10, 10]);

    const connectionsTo = async (): Promise<string[]> => {
      const lines = (
        await inClient(
          `(sleep 30 | nc ${virtualIp} 80 >/dev/null 2>&1 &); until netstat -tn | grep ESTABLISHED; do sleep 0.1; done; killall nc`,
        )
      ).split('\n');
      return lines.flatMap((line) => /\s(\S+):80\s+ESTABLISHED/.exec(line)?.[1] ?? []);
    };
    const assertLed = async (when: string): Promise<void> => {
      const others = await connectionsTo();
      assert.ok(others.length > 0 && !others.includes(virtualIp), `${when}: ${JSON.stringify(others)}`);
    };
    await assertLed('at first');

    await context.test('without tables and tracked connections, names, virtual IPs, UDP and ping work', async () => {
      await cluster.mustAsync('node1', [...create, '--name=echo', '--label=skein.wait=0', 'ubuntu', 'sleep', '100000']);
      await running(cluster, 'echo', 1);
      const lookUp = async (): Promise<string | undefined> =>
        /Name:\s+echo\nAddress: (\S+)/.exec(await inClient('nslookup echo'))?.[1];
      const echo = await eventually('the name echo', lookUp);
      const enter = async (container: string): Promise<string[]> => {
        const pid = (
          await cluster.mustAsync('node1', ['docker', 'inspect', '--format', '{{.State.Pid}}', container])
        ).trim();
        return ['nsenter', '--target', pid, '--net', '--'];
      };
      const task = await enter((await cluster.mustAsync('node1', 'docker ps -q --filter name=^echo')).trim());
      const server = cluster.start('node1', [...task, process.execPath, who, 'serve', '81']);
      const [, own] = /inet (10\.[\d.]+)/.exec(await inClient('ip address')) ?? [];
      try {
        await eventually('a program outside of the container is answered, too', async () => {
          const seen = await cluster.mustAsync('node1', [
            ...(await enter('caller')),
            process.execPath,
            who,
            'ask',
            echo,
            '81',
          ]);
          assert.deepEqual(JSON.parse(seen), { tcp: own, udp: own });
          return true;
        });
        assert.match(await inClient(`ping -c 1 -W 20 ${echo}`), / 0% packet loss/);
        assert.match(await inClient('wget -q -O - http://site/'), /^[0-9a-f]{12}$/m);
        for (const namespace of [await enter('caller'), task]) {
          assert.equal(await cluster.mustAsync('node1', [...namespace, 'nft', 'list', 'ruleset']), '');
          const flows = [...namespace, 'cat', '/proc/sys/net/netfilter/nf_conntrack_count'];
          assert.equal((await cluster.mustAsync('node1', flows)).trim(), '0');
        }
      } finally {
        await server.stop('SIGKILL');
      }
      await cluster.mustAsync('node1', 'docker service rm echo');
    });

    await alone();
    await cluster.lab.stopDaemon('node1', 'SIGKILL');
    await cluster.lab.startDaemon('node1');
    await eventually(
      'three tasks answer again',
      async () => (Object.keys(await counts(6)).length === 3 ? true : undefined),
      60_000,
    );
    await assertLed('after the daemon was killed and is back');
    await cluster.mustAsync('node1', 'docker service scale -d site=1');
    await eventually('one task is left', async () =>
      /^[0-9a-f]{12}$/.test(Object.keys(await counts(6)).join()) ? true : undefined,
    );
    assert.deepEqual(Object.values(await counts(10)), [10]);
    await cluster.mustAsync('node1', 'docker service scale -d site=0');
    await eventually('connections are refused', async () =>
      /refused/.test(await inClient(`wget -q -O - http://${virtualIp}/ 2>&1`)),
    );
    await cluster.mustAsync('node1', 'docker service rm site');
    await cluster.mustAsync('node1', 'docker rm -f caller');
  },
);

function countOf(names: readonly string[]): Record<string, number> {
  const counts: Record<string, number> = {};
  for (const name of names) counts[name] = (counts[name] ?? 0) + 1;
  return counts;
}

async function hasUnifiedCgroups(): Promise<boolean> {
  const found = await Promise.allSettled(unifiedHierarchies.map((path) => access(path)));
  return found.some(({ status }) => status === 'fulfilled');
}
