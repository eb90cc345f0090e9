import assert from 'node:assert/strict';
import { PassThrough, Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { Client } from '../../client/client.ts';
import { parseHost } from '../../client/host.ts';
import { StackReporter } from './reporter.ts';

/** @returns what a terminal gets on both streams. */
async function printed(isQuiet: boolean, work: (reporter: StackReporter) => unknown): Promise<string> {
  const out = Object.assign(new PassThrough(), { isTTY: true });
  const client = new Client(parseHost('unix:///nonexistent.sock'));
  const { signal } = new AbortController();
  await work(new StackReporter({ client, out, err: out, stdin: Readable.from([]), signal, environment: {} }, isQuiet));
  return await text(out.end());
}

test("a service's state is redrawn in place, but never over a warning", async () => {
  const shown = await printed(false, (reporter) => {
    reporter.status('web', '0 of 2');
    reporter.status('web', '1 of 2');
    reporter.warn('Continuing without db');
    reporter.status('web', '2 of 2');
  });
  const [up, clear] = ['\u001b[1A', '\r\u001b[2K'];
  assert.equal(shown, `${clear}web: 0 of 2\n${up}${clear}web: 1 of 2\nContinuing without db\n${clear}web: 2 of 2\n`);
});

test('a quiet build prints its output only if it fails', async () => {
  const ending = (last: object) =>
    Readable.from([{ stream: 'Step 1\n' }, last].map((line) => `${JSON.stringify(line)}\n`));
  const built = async (reporter: StackReporter) =>
    assert.equal(await reporter.build(ending({ aux: { ID: 'a' } })), 'a');
  assert.equal(await printed(true, built), '');
  assert.equal(
    await printed(true, (reporter) => assert.rejects(reporter.build(ending({ error: 'no' })), /no$/)),
    'Step 1\n',
  );
});
