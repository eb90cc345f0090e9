/** Says which lines of the product have run, whether from the source in a unit test or from a bundle in a lab. */
import { globSync, readdirSync, readFileSync } from 'node:fs';
import { SourceMap } from 'node:module';
import { dirname, join, resolve } from 'node:path';
import type { Parts } from './collect.ts';

export interface Line {
  /** From 1. */
  readonly number: number;
  readonly text: string;
  /** Whether its first word has run. */
  readonly isReached: boolean;
  /** Whether every word has. The second half of `if (isBad) throw` often has not. */
  readonly isWhole: boolean;
}

/** @returns for each script, whether each of its characters has run. */
function readParts(directory: string): (path: string) => Uint8Array {
  const scripts = new Map<string, Uint8Array>();
  const scriptAt = (path: string): Uint8Array => {
    const script = scripts.get(path) ?? new Uint8Array(readFileSync(path).length);
    scripts.set(path, script);
    return script;
  };
  for (const name of readdirSync(directory)) {
    // A process may be killed in the middle of a line.
    const lines = readFileSync(join(directory, name), 'utf8')
      .split('\n')
      .filter((line) => line.endsWith(';'));
    for (const line of lines) {
      const [path, parts] = JSON.parse(line.slice(0, -1)) as Parts;
      for (const [start, end] of parts) scriptAt(path).fill(1, start, end);
    }
  }
  return scriptAt;
}

/** Whether the word at each column has run, by line, by file. */
type Words = Map<string, Map<number, Map<number, boolean>>>;

function addWords(words: Words, bundle: string, hasRun: Uint8Array): void {
  const map = new SourceMap(JSON.parse(readFileSync(`${bundle}.map`, 'utf8')));
  let offset = 0;
  for (const [row, text] of readFileSync(bundle, 'utf8').split('\n').entries()) {
    for (const { index } of text.matchAll(/[\w$#]+/g)) {
      const entry = map.findEntry(row, index);
      if (!('originalSource' in entry) || entry.generatedLine !== row || entry.generatedColumn !== index) continue;
      const file = resolve(dirname(bundle), entry.originalSource);
      const lines = words.get(file) ?? new Map<number, Map<number, boolean>>();
      const columns = lines.get(entry.originalLine) ?? new Map<number, boolean>();
      columns.set(entry.originalColumn, columns.get(entry.originalColumn) || hasRun[offset + index] === 1);
      words.set(file, lines.set(entry.originalLine, columns));
    }
    offset += text.length + 1;
  }
}

/**
 * @param bundles their source maps say which lines are code.
 * @param directory has the files of `collect.ts`.
 * @returns the lines with code, by file.
 */
export function measureLines(
  bundles: string,
  directory: string,
  isCounted: (file: string) => boolean,
): Map<string, Line[]> {
  const hasRunIn = readParts(directory);
  const words: Words = new Map();
  for (const map of globSync('*.map', { cwd: bundles })) {
    const bundle = join(bundles, map.replace(/\.map$/, ''));
    addWords(words, bundle, hasRunIn(bundle));
  }
  const measured = new Map<string, Line[]>();
  for (const file of [...words.keys()].filter(isCounted).sort()) {
    // Node replaces types with spaces, so the offsets are those of the source.
    const inSource = hasRunIn(file);
    const lines: Line[] = [];
    let offset = 0;
    for (const [row, text] of readFileSync(file, 'utf8').split('\n').entries()) {
      const columns = [...(words.get(file)?.get(row) ?? [])].sort(([a], [b]) => a - b);
      const ran = columns.map(([column, inBundle]) => inBundle || inSource[offset + column] === 1);
      if (ran.length > 0)
        lines.push({ number: row + 1, text, isReached: ran[0] === true, isWhole: ran.every(Boolean) });
      offset += text.length + 1;
    }
    measured.set(file, lines);
  }
  return measured;
}
