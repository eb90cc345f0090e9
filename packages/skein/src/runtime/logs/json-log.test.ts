import assert from 'node:assert/strict';
import { readdirSync, readlinkSync } from 'node:fs';
import { mkdtemp, readdir, rm, truncate, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import * as fc from 'fast-check';
import { decodeEntry, encodeEntry, LineSplitter, maximumLineBytes } from './json-log.ts';
import { LogFile } from './log-file.ts';
import type { LogEntry, LogOptions } from './types.ts';

const entryOf = (text: string): LogEntry => ({
  stream: 'stdout',
  timestamp: '2026-11-25T00:00:00.5Z',
  line: Buffer.from(text),
});

test('an entry has Docker’s form', () => {
  assert.equal(
    encodeEntry(entryOf('a "b"\n')),
    '{"log":"a \\"b\\"\\n","stream":"stdout","time":"2026-11-25T00:00:00.5Z"}\n',
  );
});

test('entries can be written and read back', async () => {
  await fc.assert(
    fc.property(fc.string(), fc.constantFrom('stdout' as const, 'stderr' as const), (text, stream) => {
      const entry = { ...entryOf(text.toWellFormed()), stream };
      assert.deepEqual(decodeEntry(encodeEntry(entry).trimEnd()), entry);
    }),
  );
});

test('encoding several lines together gives the same entries as one by one', async () => {
  const character = fc.constantFrom('a', '"', ',', '\\', ' ', '[', ']', '\t', '\u2028', '\ud83d', 'é');
  const line = fc.string({ unit: character, maxLength: 6 }).map((text) => `${text}\n`);
  await fc.assert(
    fc.property(fc.array(line, { minLength: 1, maxLength: 8 }), (lines) => {
      const together = encodeEntry({ ...entryOf(lines.join('')) });
      assert.equal(together, lines.map((text) => encodeEntry(entryOf(text))).join(''));
      const texts = together
        .trimEnd()
        .split('\n')
        .map((text) => String(decodeEntry(text)?.line));
      assert.deepEqual(
        texts,
        lines.map((text) => text.toWellFormed()),
      );
    }),
  );
});

test('a broken line is ignored', () => {
  for (const line of ['', '{"log":"a', '{}', '{"log":1,"stream":"stdout","time":""}'])
    assert.equal(decodeEntry(line), undefined);
});

test('lines do not depend on how the stream was split into chunks', async () => {
  await fc.assert(
    fc.property(fc.array(fc.stringMatching(/^[ab\n]{0,20}$/), { maxLength: 10 }), (chunks) => {
      const splitter = new LineSplitter();
      const pieces = chunks.flatMap((chunk) => splitter.push(Buffer.from(chunk)));
      const rest = splitter.flush();
      const seen = [...pieces, ...(rest ? [rest] : [])].flatMap((piece) => String(piece).match(/[^\n]*\n|[^\n]+$/g));
      assert.deepEqual(seen, chunks.join('').match(/[^\n]*\n|[^\n]+$/g) ?? []);
    }),
  );
});

test('a longer line is split into parts of 16 KiB', () => {
  const splitter = new LineSplitter();
  const lines = splitter.push(Buffer.from(`${'x'.repeat(maximumLineBytes * 2 + 5)}\n`));
  assert.deepEqual(
    lines.map(({ length }) => length),
    [maximumLineBytes, maximumLineBytes, 6],
  );
});

async function withLog(
  limits: { maximumBytes: number; maximumFiles: number; isCompressed?: boolean },
  use: (path: string, log: LogFile) => Promise<void>,
): Promise<void> {
  const directory = await mkdtemp(join(tmpdir(), 'skein-log-'));
  const path = join(directory, 'json.log');
  await using log = new LogFile(path, { isCompressed: false, ...limits });
  try {
    await use(path, log);
  } finally {
    await rm(directory, { recursive: true });
  }
}

async function textsOf(log: LogFile, options: Partial<LogOptions> = {}): Promise<string[]> {
  const texts: string[] = [];
  for await (const { line } of log.read({ stdout: true, stderr: true, follow: false, ...options }))
    texts.push(String(line).trim());
  return texts;
}

for (const isCompressed of [false, true]) {
  test(`a full log is rotated${isCompressed ? ' and compressed' : ''}; tail and follow continue across files`, async () => {
    await withLog({ maximumBytes: 400, maximumFiles: 3, isCompressed }, async (path, log) => {
      log.begin();
      const following = textsOf(log, { follow: true });
      const numbers = Array.from({ length: 20 }, (_, number) => String(number));
      for (const number of numbers) await log.append(entryOf(`${number}\n`));
      const kept = await textsOf(log);
      assert.deepEqual(kept, numbers.slice(-kept.length));
      assert.ok(kept.length >= 10 && kept.length < 20, `${kept.length} kept`);
      assert.deepEqual(await textsOf(log, { tail: 7 }), numbers.slice(-7));
      await log.finish();
      assert.deepEqual((await following).at(-1), '19');
      const suffix = isCompressed ? '.gz' : '';
      const files = ['json.log', `json.log.1${suffix}`, `json.log.2${suffix}`];
      assert.deepEqual((await readdir(dirname(path))).sort(), files);
    });
  });
}

test('a line that a crash cut short does not damage the next one', async () => {
  await withLog({ maximumBytes: Number.POSITIVE_INFINITY, maximumFiles: 1 }, async (path, log) => {
    await writeFile(path, `${encodeEntry(entryOf('whole\n'))}{"log":"cut`);
    await log.append(entryOf('next\n'));
    assert.deepEqual(await textsOf(log), ['whole', 'next']);
  });
});

test('a follower survives that somebody truncates the log, and waits without using the processor', async () => {
  await withLog({ maximumBytes: Number.POSITIVE_INFINITY, maximumFiles: 1 }, async (path, log) => {
    log.begin();
    const entries = log.read({ stdout: true, stderr: true, follow: true });
    const next = async (): Promise<string> => String((await entries.next()).value?.line).trim();
    await log.append(entryOf('a longer line\n'));
    assert.equal(await next(), 'a longer line');
    await truncate(path);
    await log.append(entryOf('new\n'));
    assert.equal(await next(), 'new');
    const waiting = entries.next();
    const before = process.cpuUsage();
    await sleep(200);
    const { user, system } = process.cpuUsage(before);
    assert.ok(user + system < 100_000, `${user + system} µs of CPU time in 200 ms`);
    await log.finish();
    assert.equal((await waiting).done, true);
  });
});

test('a slow follower reads all remaining rotated files, one open file at a time', async () => {
  await withLog({ maximumBytes: 400, maximumFiles: 4 }, async (path, log) => {
    log.begin();
    await log.append(entryOf('0\n'));
    const seen: string[] = [];
    const openFiles = (): string[] =>
      readdirSync('/proc/self/fd')
        .map((fd) => tryReadlink(`/proc/self/fd/${fd}`))
        .filter((target) => target.startsWith(path));
    const before = openFiles().length;
    for await (const { line } of log.read({ stdout: true, stderr: true, follow: true })) {
      seen.push(String(line).trim());
      assert.ok(openFiles().length <= before + 1, openFiles().join(' '));
      const last = Number(seen.at(-1));
      // Each round fills more than one file.
      if (last % 10 === 0 && last < 100)
        for (let number = last + 1; number <= last + 10; number++) await log.append(entryOf(`${number}\n`));
      if (last === 100) await log.finish();
    }
    assert.deepEqual(
      seen,
      Array.from({ length: 101 }, (_, number) => String(number)),
    );
  });
});

test('a log of one file begins again when it is full', async () => {
  await withLog({ maximumBytes: 400, maximumFiles: 1 }, async (path, log) => {
    log.begin();
    for (let number = 1; number <= 20; number++) await log.append(entryOf(`${number}\n`));
    await log.finish();
    const seen: number[] = [];
    for await (const { line } of log.read({ stdout: true, stderr: true, follow: false })) seen.push(Number(line));
    assert.ok(seen.length > 0 && seen.length <= 6, seen.join());
    assert.deepEqual(
      seen,
      seen.map((_, index) => 21 - seen.length + index),
    );
    assert.deepEqual(
      (await readdir(dirname(path))).filter((name) => /\.\d/.test(name)),
      [],
    );
  });
});

test('a follower hears of lines that were rotated away before it read them', async () => {
  await withLog({ maximumBytes: 400, maximumFiles: 2 }, async (_path, log) => {
    log.begin();
    await log.append(entryOf('0\n'));
    let losses = 0;
    const seen: string[] = [];
    const lost = (): void => void losses++;
    for await (const { line } of log.read({ stdout: true, stderr: true, follow: true }, lost)) {
      seen.push(String(line).trim());
      if (seen.length > 1) continue;
      for (let number = 1; number <= 50; number++) await log.append(entryOf(`${number}\n`));
      await log.finish();
    }
    assert.ok(losses === 1 && seen.length < 51 && seen.at(-1) === '50', `${losses} ${seen.join()}`);
  });
});

test('reading without follow ends although the container keeps printing', async () => {
  await withLog({ maximumBytes: Number.POSITIVE_INFINITY, maximumFiles: 1 }, async (_, log) => {
    log.begin();
    await log.append(entryOf('0\n'));
    let count = 0;
    for await (const _entry of log.read({ stdout: true, stderr: true, follow: false })) {
      count += 1;
      assert.ok(count < 100, 'it ends');
      await log.append(entryOf('more\n'));
    }
    assert.equal(count, 1);
  });
});

function tryReadlink(path: string): string {
  try {
    return readlinkSync(path);
  } catch {
    return ''; // Closed meanwhile.
  }
}
