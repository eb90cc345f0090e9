/** Runs docs/operations/managers.md: each command as printed there, until its output matches the guide. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { Cluster } from '../support/cluster.ts';
import { followGuide, type Step } from '../support/guide.ts';

test('three managers, from installation to a restored backup', async (context) => {
  await using cluster = await Cluster.start('managers-guide', 4, { image: false });
  let [token, key] = ['', ''];
  const { lab } = cluster;
  // All hosts see it, as if somebody had copied the backup.
  const root = mkdtempSync(join(tmpdir(), 'skein-guide-'));
  context.after(() => rmSync(root, { recursive: true, force: true }));

  const run = async ({ host, command, shows }: Step): Promise<string> => {
    if (command === 'systemctl stop skein') return lab.stopDaemon(host, 'SIGINT').then(() => '');
    if (command === 'systemctl start skein') return lab.startDaemon(host).then(() => '');
    const data = lab.host(host).paths.data;
    const words = command
      .replace('SWMTKN-1-…', token)
      .replaceAll('/var/lib/skein', data)
      .replaceAll('/root/', `${root}/`);
    const input = command === 'docker swarm unlock' ? { input: `${key}\n` } : {};
    const { exitCode, stdout, stderr } = cluster.run(host, ['sh', '-c', words], input);
    const isRefused = shows[0]?.startsWith('Error') === true;
    assert.equal(exitCode !== 0, isRefused, `exit code ${exitCode}: ${stdout}${stderr}`);
    token = /SWMTKN\S+/.exec(stdout)?.[0] ?? token;
    key = /SWMKEY\S+/.exec(stdout)?.[0] ?? key;
    return (isRefused ? stderr : stdout).replaceAll(`${root}/`, '/root/');
  };

  const prepare = async (what: string): Promise<void> => {
    const [act = '', host = ''] = what.split(' ');
    if (act === 'worker') {
      const workers = cluster.must('node1', 'docker swarm join-token --quiet worker').trim();
      cluster.must(host, ['docker', 'swarm', 'join', '--token', workers, '172.31.1.5:2377']);
      return;
    }
    await lab.stopDaemon(host, act === 'kill' ? 'SIGKILL' : 'SIGTERM');
    if (act === 'restart') await lab.startDaemon(host);
  };

  await followGuide(context, 'operations/managers.md', { run, prepare });
  await context.test("the copy of a stopped manager's directory", async (again) => {
    await lab.stopDaemon('node1', 'SIGKILL');
    const other = (step: Step) => run({ ...step, command: step.command.replace('swarm.tar', 'swarm-files.tar') });
    await followGuide(again, 'operations/managers.md', { run: other, prepare }, 'all-managers-are-lost');
  });
});
