/**
 * Containers look up names while their host's daemon restarts. Every lookup succeeds, with all addresses.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { Cluster, eventually } from '../support/cluster.ts';

/** Looks up names one after the other, and prints a line for each: milliseconds, name and addresses. */
const script = `while :; do for name in test tasks.test; do
  begin=$(date +%s%N)
  found=$(dig @127.0.0.11 +short +tries=4 +time=2 $name 2>&1 | sort | tr '\\n' ' ')
  echo "$((($(date +%s%N) - begin) / 1000000)) $name $found"
done; sleep 0.1; done`;

test('no lookup fails while the daemon restarts or was killed', async (context) => {
  await using cluster = await Cluster.start('lookups', 2, { managers: 1 });
  cluster.must('node1', 'docker network create -d overlay names');
  cluster.must(
    'node1',
    'docker service create --name test --network names --replicas 4 --no-resolve-image ubuntu sleep infinity',
  );
  const tasks = 4;
  const lookups = await Promise.all(
    ['node1', 'node2'].map(async (host) => {
      const container = cluster.must(host, 'docker ps -q --filter name=^test').split('\n')[0] ?? '';
      const pid = cluster.must(host, ['docker', 'inspect', '-f', '{{.State.Pid}}', container]).trim();
      await eventually('all names are known', () => {
        const found = cluster.must(host, ['docker', 'exec', container, 'nslookup', 'tasks.test']);
        return found.match(/^Address: 10\./gm)?.length === tasks;
      });
      return { host, command: cluster.start(host, ['nsenter', `--target=${pid}`, '--net', 'bash', '-c', script]) };
    }),
  );
  for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
    await sleep(1000);
    await cluster.lab.stopDaemon('node2', signal);
    await cluster.lab.startDaemon('node2');
  }
  await sleep(3000);
  const expected = { test: 1, 'tasks.test': tasks };
  for (const { host, command } of lookups) {
    const { stdout } = await command.stop();
    const lines = stdout.trim().split('\n').slice(0, -1);
    const failed = lines.filter((line) => {
      const [, name = '', ...addresses] = line.trim().split(' ');
      return addresses.filter((each) => /^10\.\d+\.\d+\.\d+$/.test(each)).length !== expected[name as 'test'];
    });
    const longest = Math.max(...lines.map((line) => Number.parseInt(line, 10)));
    context.diagnostic(`${host}: ${lines.length} lookups, ${failed.length} failed, the longest took ${longest} ms`);
    assert.ok(lines.length > 20, stdout);
    assert.deepEqual(failed, [], host);
  }
});
