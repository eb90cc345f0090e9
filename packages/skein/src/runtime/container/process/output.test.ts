import assert from 'node:assert/strict';
import { PassThrough } from 'node:stream';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { silentLogger } from '../../../base/index.ts';
import { eventually } from '../../../base/testing.ts';
import { Turns } from '../../logs/turns.ts';
import type { LogEntry } from '../types.ts';
import { ProcessOutput } from './output.ts';

/** A log on a disk that is temporarily full. */
class FullDisk {
  full = true;
  refused = 0;
  readonly lines: string[] = [];

  async append({ line }: LogEntry): Promise<void> {
    if (this.full) {
      this.refused += 1;
      throw Object.assign(new Error('ENOSPC: no space left on device'), { code: 'ENOSPC' });
    }
    this.lines.push(Buffer.from(line).toString());
  }
}

test('output continues while the log cannot be written, and is logged again afterwards', async () => {
  const streams = { stdin: undefined, stdout: new PassThrough(), stderr: undefined };
  const log = new FullDisk();
  const options = { logger: silentLogger(), turns: new Turns(), closeInput: async () => undefined };
  const output = new ProcessOutput(streams, log as never, options);
  const client = { stdin: undefined, stdout: new PassThrough(), stderr: undefined };
  output.connect(client);
  streams.stdout.write('lost\n');
  await eventually('a write fails', () => log.refused > 0);
  log.full = false;
  streams.stdout.end('kept\n');
  assert.equal(await Promise.race([output.ended, sleep(1000, 'goes on', { ref: false })]), undefined);
  output.disconnect();
  assert.deepEqual([log.lines, await text(client.stdout)], [['kept\n'], 'lost\nkept\n']);
});

test('a client that has not read everything when the process exits gets the rest', async () => {
  const streams = { stdin: undefined, stdout: new PassThrough(), stderr: undefined };
  const options = { logger: silentLogger(), turns: new Turns(), closeInput: async () => undefined };
  const output = new ProcessOutput(streams, undefined, options);
  const client = { stdin: undefined, stdout: new PassThrough(), stderr: undefined, isOwner: true };
  output.connect(client);
  for (let chunk = 0; chunk < 8; chunk++) streams.stdout.write('x'.repeat(65_536));
  streams.stdout.end();
  await eventually('the client is behind', () => client.stdout.writableNeedDrain);
  output.exited();
  await output.ended;
  output.disconnect();
  assert.equal((await text(client.stdout)).length, 8 * 65_536);
});
