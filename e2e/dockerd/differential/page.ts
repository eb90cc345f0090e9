/** The text of docs/reference/differences.md. Run as a program, this file writes the page. */
import { writeFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { parts } from './parts.ts';

export const pagePath = resolve(import.meta.dirname, '../../../docs/reference/differences.md');

const head = `# Measured differences from dockerd

\`e2e/dockerd/differential.test.ts\` does the same on Skein and on Debian 13's dockerd 26.1, and compares the results. This page lists every
difference that it finds. [Compatibility](compatibility.md) lists the options that Skein rejects or treats differently.

<!-- written by: node --conditions=source e2e/dockerd/differential/page.ts -->
`;

export function pageText(): string {
  const sections = parts.map(({ title, differences }) => {
    const rows = differences.map(({ subject, reason }) => `| ${subject} | ${reason} |\n`).join('');
    return `\n## ${title}\n\n${rows ? `| subject | difference and reason |\n|---|---|\n${rows}` : 'No differences.\n'}`;
  });
  return head + sections.join('');
}

if (import.meta.filename === process.argv[1]) writeFileSync(pagePath, pageText());
