/** Runs the tests that this machine's kernel may skip (ESP, WireGuard, VLAN, ipvlan) on Debian's own kernel. */
import assert from 'node:assert/strict';
import { resolve } from 'node:path';
import { test } from 'node:test';
import { Ethernet } from './ethernet.ts';
import { kernelFeatureTests } from './kernel-features.ts';

const root = resolve(import.meta.dirname, '../..');

test("tests that need features of the kernel pass on Debian's", async (context) => {
  await using ethernet = new Ethernet();
  const machine = await ethernet.bootStockKernel();
  for (const [file, names] of Object.entries(kernelFeatureTests))
    await context.test(file, async () => {
      const pattern = `'${names.source.replaceAll("'", "'\\''")}'`;
      // Without --test, the file runs in this process. Each process costs an emulated machine seconds.
      const options = `--conditions=source --test-reporter=tap --test-name-pattern=${pattern}`;
      const report = await machine.run(`cd ${root}; node_modules/.bin/node ${options} ${file}`);
      assert.match(report, /^# pass [1-9]/m);
      assert.match(report, /^# skipped 0$/m);
    });
});
