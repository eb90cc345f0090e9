import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { LogFile, LogResources } from './log-file.ts';

const place = { stream: 'stdout', timestamp: '2026-11-25T00:00:00Z' } as const;
const append = (log: LogFile, text: string): Promise<void> => log.append({ ...place, line: Buffer.from(text) });
async function read(log: LogFile): Promise<string> {
  let text = '';
  for await (const { line } of log.read({ stdout: true, stderr: false, follow: false })) text += String(line);
  return text.replace(/ here.*/g, '');
}

test('lost lines leave one mark at their place, also across two processes', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-gaps-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const [disk, away] = [join(directory, 'disk'), join(directory, 'away')];
  const settings = { maximumBytes: Infinity, maximumFiles: 1, isCompressed: false };
  const open = (): LogFile => new LogFile(join(disk, 'log'), settings, new LogResources(), join(directory, 'gaps'));
  mkdirSync(disk);
  {
    await using log = open();
    await append(log, 'one\n');
  }
  renameSync(disk, away);
  {
    await using log = open();
    await assert.rejects(append(log, 'two\nthree\n'));
    assert.equal(await read(log), 'skein: 2 log lines were lost\n');
  }
  await using log = open();
  await assert.rejects(append(log, 'four\n'));
  renameSync(away, disk);
  await append(log, 'five\n');
  await log.skip(place, 1, 'dropped');
  assert.equal(await read(log), 'one\nskein: 3 log lines were lost\nfive\nskein: 1 log line was lost\n');
});
