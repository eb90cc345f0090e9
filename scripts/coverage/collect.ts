/**
 * Loaded into every Node process of a coverage run. It appends the newly run parts of each script to a file.
 * NODE_V8_COVERAGE would lose all that a killed daemon ran, and write megabytes for each command.
 */
import { appendFileSync } from 'node:fs';
import { type Profiler, Session } from 'node:inspector';
import { join } from 'node:path';

/** A line of the file: a script's path, and the start and end of each part. */
export type Parts = [path: string, parts: [start: number, end: number][]];

const { SKEIN_COVERAGE_FROM: folder = '', SKEIN_COVERAGE_TO: output = '' } = process.env;
/** A process that is killed loses at most this much. */
const periodMs = 1_000;

interface Script {
  /** By start and end. V8 names a function that has not run only while the enclosing one is entered. */
  readonly functions: Map<string, Profiler.CoverageRange>;
  isWritten: Uint8Array;
}
const scripts = new Map<string, Script>();

function newParts({ scriptId, functions }: Profiler.ScriptCoverage): Parts[1] {
  const script = scripts.get(scriptId) ?? { functions: new Map(), isWritten: new Uint8Array() };
  scripts.set(scriptId, script);
  const ranges: Profiler.CoverageRange[] = [];
  const idle = new Map(script.functions);
  for (const { ranges: own } of functions) {
    const [whole] = own;
    if (whole === undefined) continue;
    const key = `${whole.startOffset}-${whole.endOffset}`;
    script.functions.set(key, { ...whole, count: 0 });
    idle.delete(key);
    ranges.push(...own);
  }
  // Inner ranges overrule outer ones.
  const all = [...ranges, ...idle.values()].sort((a, b) => a.startOffset - b.startOffset || b.endOffset - a.endOffset);
  const hasRun = new Uint8Array(all.reduce((most, { endOffset }) => Math.max(most, endOffset), 0));
  for (const { startOffset, endOffset, count } of all) hasRun.fill(count > 0 ? 1 : 0, startOffset, endOffset);
  if (script.isWritten.length < hasRun.length) script.isWritten = new Uint8Array(hasRun.length);

  const parts: Parts[1] = [];
  for (let start = hasRun.indexOf(1); start >= 0;) {
    const gap = hasRun.indexOf(0, start);
    const end = gap < 0 ? hasRun.length : gap;
    if (script.isWritten.subarray(start, end).includes(0)) parts.push([start, end]);
    script.isWritten.fill(1, start, end);
    start = hasRun.indexOf(1, end);
  }
  return parts;
}

const session = new Session();
session.connect();
session.post('Profiler.enable');
session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: true });

function write(): void {
  // A session in the own thread answers at once.
  session.post('Profiler.takePreciseCoverage', (error, coverage) => {
    if (error) throw error;
    const lines = coverage.result
      .map((script) => ({ script, path: script.url.replace(/^file:\/\/|\?.*/g, '') }))
      .filter(({ path }) => path.startsWith(folder))
      .map(({ script, path }): Parts => [decodeURI(path), newParts(script)])
      .filter(([, parts]) => parts.length > 0);
    if (lines.length > 0)
      appendFileSync(
        join(output, `${process.pid}-${process.getuid?.()}`),
        lines.map((line) => `\n${JSON.stringify(line)};`).join(''),
      );
  });
}
setInterval(write, periodMs).unref();
process.on('exit', write);
