import assert from 'node:assert/strict';
import { mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { test } from 'node:test';
import { gzipSync } from 'node:zlib';
import * as fc from 'fast-check';
import { encodeEntry, maximumLineBytes } from './json-log.ts';
import { LogFile } from './log-file.ts';
import { selectEntries } from './log-reader.ts';
import { partBytes } from './log-seek.ts';
import type { LogEntry, LogOptions } from './types.ts';

const beginMs = Date.parse('2026-11-25T00:00:00Z');
const nanos = (ms: number): bigint => BigInt(ms) * 1_000_000n;
const entryAt = (ms: number, text: string): LogEntry => ({
  stream: 'stdout',
  timestamp: new Date(ms).toISOString(),
  line: Buffer.from(text),
});
const damaged = ['{"log":"cut', '\0'.repeat(40_000), '{"log":"a","stream":"stdout","time":"2026-99-99T00:00:00Z"}'];
/** The kernel counts what this process has read. */
const bytesRead = (): number => Number(/rchar: (\d+)/.exec(readFileSync('/proc/self/io', 'utf8'))?.[1]);

const shapes = fc.record({
  fileBytes: fc.constantFrom(0.3, 2.5, Number.POSITIVE_INFINITY).map((parts) => parts * partBytes),
  isCompressed: fc.boolean(),
  /** Each line takes one of these in turn. */
  lengths: fc.array(fc.constantFrom(300, 3000, maximumLineBytes), { minLength: 1, maxLength: 3 }),
  delaysMs: fc.array(fc.nat(999), { minLength: 1, maxLength: 7 }),
  stepMs: fc.constantFrom<number>(2, 500),
  damageEvery: fc.integer({ min: 50, max: 5000 }),
  /** Where the clock jumps back by more than the time that a file or a part covers, as a share of the log. */
  jumpAt: fc.option(fc.integer({ min: 1, max: 99 }), { freq: 2 }),
});
type Shape = typeof shapes extends fc.Arbitrary<infer Value> ? Value : never;

const logBytes = 16 * partBytes;

/** @returns the log's lines, and the time of each. */
function writeLog(path: string, shape: Shape) {
  const { lengths, delaysMs, stepMs, damageEvery, jumpAt } = shape;
  const [lines, times]: [string[], number[]] = [[], []];
  const files: string[][] = [[]];
  for (let [index, total, size] = [0, 0, 0]; total < logBytes; index++) {
    const jumpMs = jumpAt !== null && total > (logBytes * jumpAt) / 100 ? 12_000 * stepMs : 0;
    const ms = beginMs + index * stepMs - (delaysMs[index % delaysMs.length] ?? 0) - jumpMs;
    const text = `${index} "time":"2000-01-01T00:00:00Z"}`.padEnd(
      lengths[index % lengths.length] ?? 0,
      'sixteen bytes: é',
    );
    const damage = index % damageEvery === 7 && `${damaged[lines.length % damaged.length]}\n`;
    const line = damage || encodeEntry(entryAt(ms, text));
    if (size > shape.fileBytes) {
      files.unshift([]);
      size = 0;
    }
    files[0]?.push(line);
    lines.push(line);
    times.push(ms);
    size += Buffer.byteLength(line);
    total += Buffer.byteLength(line);
  }
  for (const [age, file] of files.entries())
    if (age > 0 && shape.isCompressed) writeFileSync(`${path}.${age}.gz`, gzipSync(file.join(''), { level: 1 }));
    else writeFileSync(age === 0 ? path : `${path}.${age}`, file.join(''));
  const log = new LogFile(path, { maximumBytes: logBytes * 2, maximumFiles: files.length, isCompressed: false });
  return { log, lines, times };
}

const numbers = (entries: readonly LogEntry[]): string =>
  entries.map(({ line }) => Number.parseInt(String(line.subarray(0, 9)), 10)).join();
const share = fc.integer({ min: 0, max: 100 });
const queries = fc.record({
  since: share,
  until: fc.option(share),
  tail: fc.option(fc.nat(3000), { freq: 2 }),
  follow: fc.boolean(),
});

test('since selects what a full scan does, and reads little more than that', async () => {
  await fc.assert(
    fc.property(shapes, fc.array(queries, { minLength: 3, maxLength: 3 }), async (shape, asked) => {
      using folder = mkdtempDisposableSync(join(tmpdir(), 'skein-since-'));
      const { log, lines, times } = writeLog(join(folder.path, 'log'), shape);
      const at = (percent: number): bigint => nanos(times[Math.floor(((times.length - 1) * percent) / 100)] ?? 0);
      for (const { since, until, tail, follow } of [...asked, { since: 100, until: null, tail: null, follow: false }]) {
        const limits = {
          since: at(since),
          ...(until !== null && { until: at(until) }),
          ...(tail !== null && { tail }),
        };
        const options: LogOptions = { stdout: true, stderr: true, follow, ...limits };
        const before = bytesRead();
        const found = await Readable.from(log.read(options)).toArray();
        const read = bytesRead() - before;
        const scanned = lines.slice(Math.max(0, lines.length - (tail ?? lines.length)));
        assert.equal(numbers(found), numbers(selectEntries(scanned, options).entries));
        if (tail !== null) continue;
        // Lines that are a second out of order make the samples vary by another second.
        const near = lines.filter((_, index) => nanos((times[index] ?? 0) + 2000) >= limits.since);
        const most = Buffer.byteLength(near.join('')) + (shape.jumpAt === null ? 6 : 11) * partBytes;
        if (shape.stepMs > 2) assert.ok(read < most, `read ${read} bytes, and not under ${most}`);
      }
    }),
    { numRuns: 6 },
  );
});

test('a follower with since gets the lines that are written later', async () => {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'skein-since-'));
  const shape = { fileBytes: logBytes, isCompressed: false, lengths: [3000], delaysMs: [0], stepMs: 500 };
  const written = writeLog(join(folder.path, 'log'), { ...shape, damageEvery: 5000, jumpAt: null });
  await using log = written.log;
  const lastMs = written.times.at(-1) ?? 0;
  log.begin();
  const before = bytesRead();
  const reader = log.read({ stdout: true, stderr: true, follow: true, since: nanos(lastMs) });
  assert.equal((await reader.next()).value?.timestamp, new Date(lastMs).toISOString());
  await log.append(entryAt(lastMs + 1, '1\n'));
  await log.finish();
  assert.equal(numbers(await Readable.from(reader).toArray()), '1');
  assert.ok(bytesRead() - before < 3 * partBytes);
});
