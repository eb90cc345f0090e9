/** A machine without a daemon uses three managers through OpenSSH, with the words that its user knows from Docker. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { Cluster, eventually, skeinBinary } from '../support/cluster.ts';
import { commandsOf } from '../support/guide.ts';
import { prepareSsh, startSshd } from '../support/sshd.ts';

const [connect = ''] = commandsOf('docs/operations/cluster.md#connect', 1);
const hosts = ['node1', 'node2', 'node3'];

test('a laptop has the cluster, not one server', async (t) => {
  await using cluster = await Cluster.start('laptop', hosts.length, { managers: hosts.length });
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-laptop-'));
  await using servers = new AsyncDisposableStack();
  const env = prepareSsh(directory.path);
  const silent = new Set<string>();
  const urls = [];
  for (const host of hosts) {
    const admit = () => silent.has(host) && new Promise(() => {});
    const { url } = servers.use(await startSshd(directory.path, cluster.lab.host(host).paths.socket, admit));
    cluster.must('node1', `docker node update --label-add skein.ssh=${url} ${host}`);
    urls.push(url);
  }
  const cwd = join(directory.path, 'shop');
  mkdirSync(cwd);
  const run = (line: string) =>
    new Promise<{ isOk: boolean; said: string }>((resolve) =>
      execFile(skeinBinary, line.split(' '), { env, cwd, timeout: 240_000 }, (error, out, err) =>
        resolve({ isOk: !error, said: out + err }),
      ),
    );
  const must = async (line: string) => {
    const { isOk, said } = await run(line);
    assert.ok(isOk, `${line}\n${said}`);
    return said;
  };
  // `cluster` names the daemon's usual socket, which exists only within the lab's hosts.
  const ssh = `#!/bin/bash\nexec /usr/bin/ssh -F ${directory.path}/ssh_config "\${@/ --host *sock?/}"\n`;
  writeFileSync(join(directory.path, 'ssh'), ssh);
  assert.match(
    await must(connect.replace(/^skein (.*) \S+$/, `$1 ${urls[0]}`)),
    /^The current context is now "cluster"/m,
  );

  await t.test('skein build builds and tags', async () => {
    writeFileSync(join(cwd, 'Other'), 'FROM ubuntu\nARG WORD\nRUN echo $WORD >/word\n');
    const id = await must('build -q -f Other --build-arg WORD=hello --label a=b -t built -t built:two .');
    assert.equal(await must('image inspect -f {{.Id}}{{.Config.Labels.a}} built:two'), `${id.trim()}b\n`);
    assert.equal(await must('run --rm built cat /word'), 'hello\n');
    writeFileSync(join(cwd, 'Other'), 'FROM ubuntu\nRUN echo broken; false\n');
    const { isOk, said } = await run('build -f Other -t built .');
    assert.deepEqual([isOk, /broken.*failed to build \./s.test(said)], [false, true], said);
  });

  await t.test('skein compose deploys, and stops a service before the one that it depends on', async () => {
    const stopping = (delay: number, name: string) =>
      `{image: ubuntu, volumes: ["${cwd}:/out"], command: [sh, -c, 'trap "sleep ${delay}; echo ${name} >>/out/order; exit" TERM; echo ${name} runs; while :; do sleep 0.2; done']`;
    writeFileSync(
      join(cwd, 'other.yml'),
      `services:\n  db: ${stopping(0, 'db')}}\n  app: ${stopping(3, 'app')}, depends_on: [db]}`,
    );
    await must('compose -f other.yml up -d');
    assert.match(await must('compose -f other.yml ps'), /shop_app\.1 .* Running .*shop_db\.1 .* Running/s);
    assert.match(await must('compose -p shop logs'), /\| app runs\n.*\| db runs\n$/s);
    assert.match(await must('compose -f other.yml logs -n 1 db'), /^shop_db\S+ +\| db runs\n$/);
    // "db" would also match one container's ID in 256.
    assert.match((await run('logs app')).said, /Use: skein service logs shop_app/);
    await must('compose -f other.yml down');
    assert.equal(readFileSync(join(cwd, 'order'), 'utf8'), 'app\ndb\n');
  });

  await t.test('the next command works when the first server is gone', async (step) => {
    silent.add('node1');
    cluster.setReachable(['node1'], false);
    await eventually('node2 has a leader', () => cluster.must('node2', 'docker config create elected /etc/hostname'));
    const start = performance.now();
    assert.match(await must('config ls'), /elected.*WARNING: .* so this command uses/s);
    step.diagnostic(`the command took ${Math.round(performance.now() - start)} ms`);
    cluster.setReachable(['node1'], true);
  });
});
