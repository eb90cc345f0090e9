import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { writeEtcFiles } from './prepare.ts';

test('a running container never finds its resolv.conf empty, and a shorter one leaves no rest', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-etc-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const read = () => readFileSync(join(directory, 'resolv.conf'), 'utf8');
  const files = { hostname: 'web', hosts: '', resolvConf: 'nameserver 127.0.0.11\n' };
  await writeEtcFiles(directory, files);
  const seen = new Set<string>();
  let isWritten = false;
  const writing = writeEtcFiles(directory, files).finally(() => {
    isWritten = true;
  });
  for (; !isWritten; await turn()) seen.add(read());
  await writing;
  assert.deepEqual([...seen], [files.resolvConf]);
  await writeEtcFiles(directory, { ...files, resolvConf: 'nameserver ::1\n' });
  assert.equal(read(), 'nameserver ::1\n');
});
