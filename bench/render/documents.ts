/** Writes a run into the README and docs/internals/benchmarks.md, between their markers, and into files of its own. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Run } from '../results.ts';
import { chart } from './chart.ts';
import { allMeasures, figures, headline } from './figures.ts';

export const checkout = join(import.meta.dirname, '../..');
const picture = 'benchmarks.svg';
const begin = '<!-- figures: written by npm run bench -->';
const end = '<!-- end of figures -->';

/** @returns the texts by their paths in the checkout. @throws Error if a page lacks its markers. */
export function documents(run: Run): Record<string, string> {
  return {
    'README.md': filled('README.md', headline(run)),
    'docs/internals/benchmarks.md': filled('docs/internals/benchmarks.md', figures(run, picture)),
    [`docs/internals/${picture}`]: chart(run),
    'bench/results/latest.md': allMeasures(run),
  };
}

/** @param root the checkout, or a directory for copies. */
export function writeDocuments(root: string, run: Run): void {
  for (const [path, text] of Object.entries(documents(run))) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
  }
}

function filled(page: string, content: string): string {
  const text = readFileSync(join(checkout, page), 'utf8');
  const [from, to] = [text.indexOf(begin), text.indexOf(end)];
  if (from < 0 || to < from) throw new Error(`${page} has no markers "${begin}" and "${end}" for the figures`);
  return `${text.slice(0, from)}${begin}\n\n${content}\n\n${text.slice(to)}`;
}
