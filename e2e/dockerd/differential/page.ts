/** The text of docs/reference/differences.md. Run as a program, this file writes the page. */
import { readFileSync, writeFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { parts } from './parts.ts';

export const pagePath = resolve(import.meta.dirname, '../../../docs/reference/differences.md');

/** The text above this line is written by hand. */
const mark = '<!-- written by: node --conditions=source e2e/dockerd/differential/page.ts -->\n';

export function pageText(): string {
  const sections = parts.map(({ title, differences }) => {
    const rows = differences.map(({ subject, reason }) => `| ${subject} | ${reason} |\n`).join('');
    return `\n### ${title}\n\n${rows ? `| subject | difference and reason |\n|---|---|\n${rows}` : 'No differences.\n'}`;
  });
  const [head] = readFileSync(pagePath, 'utf8').split(mark);
  return `${head}${mark}${sections.join('')}`;
}

if (import.meta.filename === process.argv[1]) writeFileSync(pagePath, pageText());
