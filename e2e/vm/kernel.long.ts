/** Tests ESP, WireGuard, VLAN, ipvlan, AppArmor and cgroup v2 on Debian's kernel, as this machine's may lack them. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { join, resolve } from 'node:path';
import { test } from 'node:test';
import { checkAppArmor } from './apparmor.ts';
import { Ethernet } from './ethernet.ts';
import { kernelFeatureTests } from './kernel-features.ts';
import { formSwarm, inWeb, serveEverywhere, startEngine } from './swarm.ts';

const root = resolve(import.meta.dirname, '../..');
const node = ['node_modules/.bin/node', '--conditions=source', '--test-reporter=tap'];

test("the kernel's features work on Debian's", async (context) => {
  await using ethernet = new Ethernet();
  const machine = await ethernet.bootStockKernel();

  for (const [file, names] of Object.entries(kernelFeatureTests)) {
    await context.test(file, async () => {
      // Stripping types and compiling would take an emulated processor longer than most of the tests.
      const env = { ...process.env, NODE_COMPILE_CACHE: join(machine.share, 'compiled'), NODE_TEST_CONTEXT: undefined };
      execFileSync('env', [...node, '--test-skip-pattern=.', file], { cwd: root, env });
      const pattern = `'${names.source.replaceAll("'", "'\\''")}'`;
      const report = await machine.run(`cd ${root}
        NODE_COMPILE_CACHE=/tmp/share/compiled ${node.join(' ')} --test-name-pattern=${pattern} ${file}`);
      assert.match(report, /^# pass [1-9]/m);
      assert.match(report, /^# skipped 0$/m);
    });
  }

  await startEngine(machine);
  await context.test('AppArmor confines containers, exec and builds', () => checkAppArmor(machine));
  await context.test('a swarm with WireGuard runs a service', async () => {
    await formSwarm(machine, [], 'skein swarm init --data-path wireguard');
    await machine.run('docker network create -d overlay net');
    await serveEverywhere([machine]);
    await machine.run(`${inWeb} wget -q -O /dev/null http://web/busybox`);
    assert.match(await machine.run('docker network inspect net'), /"Protocol": "WireGuard"/);
  });
});
