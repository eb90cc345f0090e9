/** Runs `skein doctor` at the end of a move. */
import { PassThrough } from 'node:stream';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { run } from '../cli/run.ts';
import type { Migration } from './migration.ts';

/** The other nodes need some seconds to learn of the new engine and its tasks. */
const settleTimeoutMs = 60_000;
const pauseMs = 2_000;

/** Prints the doctor's last report. @returns its exit code. */
export async function examine({ journal, terminal }: Migration): Promise<number> {
  const deadline = performance.now() + settleTimeoutMs;
  for (;;) {
    const out = new PassThrough();
    const report = text(out);
    const words = ['--host', `unix://${journal.record.skeind.socket}`, 'doctor'];
    const exitCode = await run(words, { ...terminal.streams, out, err: out });
    out.end();
    if (exitCode === 0 || performance.now() > deadline || terminal.streams.signal.aborted) {
      terminal.print((await report).trimEnd());
      return exitCode;
    }
    await sleep(pauseMs);
  }
}
