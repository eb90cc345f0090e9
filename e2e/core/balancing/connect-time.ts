/**
 * Virtual IPs at connect time, with real containers, whose processes are in the cgroup that the programs are attached
 * to.
 */
import assert from 'node:assert/strict';
import { access } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { Cluster, eventually } from '../../support/cluster.ts';

const who = join(import.meta.dirname, '../../support/who.ts');
const webServer = 'mkdir -p /www; hostname > /www/index.html; exec httpd -f -p 80 -h /www';
const healthCheck = ['--health-cmd', 'wget -q -O /dev/null http://127.0.0.1/', '--health-interval', '500ms'];
const unifiedHierarchies = ['/sys/fs/cgroup/cgroup.controllers', '/sys/fs/cgroup/unified/cgroup.controllers'];

test('connections are redirected to tasks at connect time, also after the daemon was killed and restarted', async (context) => {
  if (!(await hasUnifiedCgroups())) return context.skip('this host has no cgroups of version 2');
  await using cluster = await Cluster.start('connect-time', 1);
  cluster.must('node1', 'docker swarm init --advertise-addr 172.31.1.5');
  cluster.must('node1', 'docker network create -d overlay --attachable front');
  const create = ['docker', 'service', 'create', '-d', '-q', '--no-resolve-image', '--network', 'front'];
  cluster.must('node1', [
    ...create,
    '--name',
    'web',
    '--replicas',
    '3',
    ...healthCheck,
    'ubuntu',
    'sh',
    '-c',
    webServer,
  ]);
  cluster.must('node1', 'docker run -d --name client --network front ubuntu sleep 100000');
  const inClient = (script: string): string =>
    cluster.run('node1', ['docker', 'exec', 'client', 'sh', '-c', script]).stdout;
  const virtualIp = await eventually(
    'the name web',
    () => /Name:\s+web\nAddress: (\S+)/.exec(inClient('nslookup web'))?.[1],
  );
  /** @returns how often each task answered. Failed requests count under an empty name. */
  const counts = (requests: number): Record<string, number> => {
    const request = `printf 'GET / HTTP/1.0\\r\\n\\r\\n' | nc -w 3 ${virtualIp} 80 2>&1 | tail -n 1`;
    const answers = inClient(`for i in $(seq ${requests}); do ${request}; done`);
    return countOf(answers.trim().split('\n'));
  };
  await eventually('three tasks answer', () => (Object.keys(counts(6)).length === 3 ? true : undefined), 60_000);
  assert.deepEqual(Object.values(counts(30)).sort(), [10, 10, 10]);

  const connectionsTo = (): string[] => {
    const lines = inClient(`(sleep 2 | nc ${virtualIp} 80 &) ; sleep 0.5; netstat -tn`).split('\n');
    return lines.flatMap((line) => /\s(\S+):80\s+ESTABLISHED/.exec(line)?.[1] ?? []);
  };
  const assertLed = (when: string): void => {
    const others = connectionsTo();
    assert.ok(others.length > 0 && !others.includes(virtualIp), `${when}: ${JSON.stringify(others)}`);
  };
  assertLed('at first');

  await context.test('without tables and tracked connections, names, virtual IPs, UDP and ping work', async () => {
    cluster.must('node1', [...create, '--name', 'echo', 'ubuntu', 'sleep', '100000']);
    const lookUp = (): string | undefined => /Name:\s+echo\nAddress: (\S+)/.exec(inClient('nslookup echo'))?.[1];
    const echo = await eventually('the name echo', lookUp);
    const enter = (container: string): string[] => {
      const pid = cluster.must('node1', ['docker', 'inspect', '--format', '{{.State.Pid}}', container]).trim();
      return ['nsenter', '--target', pid, '--net', '--'];
    };
    const task = enter(cluster.must('node1', 'docker ps -q --filter name=^echo').trim());
    const server = cluster.start('node1', [...task, process.execPath, who, 'serve', '81']);
    const [, own] = /inet (10\.[\d.]+)/.exec(inClient('ip address')) ?? [];
    try {
      await eventually('a program outside of the container is answered, too', () => {
        const seen = cluster.must('node1', [...enter('client'), process.execPath, who, 'ask', echo, '81']);
        assert.deepEqual(JSON.parse(seen), { tcp: own, udp: own });
        return true;
      });
      assert.match(inClient(`ping -c 2 -W 2 ${echo}`), / 0% packet loss/);
      assert.match(inClient('wget -q -O - http://web/'), /^[0-9a-f]{12}$/m);
      for (const namespace of [enter('client'), task]) {
        assert.equal(cluster.must('node1', [...namespace, 'nft', 'list', 'ruleset']), '');
        const flows = [...namespace, 'cat', '/proc/sys/net/netfilter/nf_conntrack_count'];
        assert.equal(cluster.must('node1', flows).trim(), '0');
      }
    } finally {
      await server.stop('SIGKILL');
    }
    cluster.must('node1', 'docker service rm echo');
  });

  await cluster.lab.stopDaemon('node1', 'SIGKILL');
  await cluster.lab.startDaemon('node1');
  await eventually('three tasks answer again', () => (Object.keys(counts(6)).length === 3 ? true : undefined), 60_000);
  assertLed('after the daemon was killed and is back');
  cluster.must('node1', 'docker service scale -d web=1');
  await eventually('one task is left', () => (/^[0-9a-f]{12}$/.test(Object.keys(counts(6)).join()) ? true : undefined));
  assert.deepEqual(Object.values(counts(10)), [10]);
  cluster.must('node1', 'docker service scale -d web=0');
  await eventually('nobody is there, and that is said at once', () => {
    const begin = performance.now();
    const said = inClient(`wget -q -O - http://${virtualIp}/ 2>&1`);
    const tookMs = performance.now() - begin;
    if (/refused/.test(said) && tookMs < 2000) return true;
    const pid = cluster.must('node1', 'docker inspect --format {{.State.Pid}} client').trim();
    const rules = cluster.must('node1', `nsenter --net=/proc/${pid}/ns/net nft list ruleset`);
    throw new Error(`${said} after ${tookMs} ms; ${cluster.must('node1', 'docker ps -a')}${rules}`);
  });
});

function countOf(names: readonly string[]): Record<string, number> {
  const counts: Record<string, number> = {};
  for (const name of names) counts[name] = (counts[name] ?? 0) + 1;
  return counts;
}

async function hasUnifiedCgroups(): Promise<boolean> {
  const found = await Promise.allSettled(unifiedHierarchies.map((path) => access(path)));
  return found.some(({ status }) => status === 'fulfilled');
}
