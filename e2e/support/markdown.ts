/** Reads the pages of the manual: their sections, code blocks and shell commands. */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

export const root = join(import.meta.dirname, '../..');
/** The README and the guides, as paths from the root. */
export const guidePages = (): string[] =>
  globSync(['README.md', 'docs/*.md', 'docs/!(adr)/*.md'], { cwd: root }).sort();

export interface Block {
  /** The page and the anchor of the nearest heading, such as `README.md#limits`. */
  readonly place: string;
  /** `test` for a comment `<!-- test: … -->`, which readers do not see. */
  readonly language: string;
  readonly text: string;
}

export interface Page {
  readonly anchors: readonly string[];
  readonly blocks: readonly Block[];
  /** The text outside of blocks. */
  readonly prose: string;
}

const fence = /^ *```(\w*)\n([\s\S]*?)^ *```$/gm;
const part = new RegExp(`${fence.source}|<!-- test: (.*?) -->|^#+ (.*)$`, 'gm');

export function readPage(page: string): Page {
  const source = readFileSync(join(root, page), 'utf8');
  const anchors: string[] = [];
  const blocks: Block[] = [];
  for (const [, language = 'test', text, comment = '', heading] of source.matchAll(part)) {
    if (heading === undefined) blocks.push({ place: `${page}#${anchors.at(-1)}`, language, text: text ?? comment });
    else anchors.push(anchorOf(heading));
  }
  return { anchors, blocks, prose: source.replace(fence, '') };
}

/** GitHub's rule, without the numbers for repeated headings. */
function anchorOf(heading: string): string {
  return heading
    .toLowerCase()
    .replace(/[^\p{L}\p{N} _-]/gu, '')
    .replaceAll(' ', '-');
}

/** @param place a page, or a page and an anchor. */
export function blocksAt(place: string): Block[] {
  const [page = ''] = place.split('#');
  return readPage(page).blocks.filter((block) => place === page || block.place === place);
}

/** @returns the lines of a shell block without comments, or else the lines after a prompt such as `node1#` or `$`. */
export function commandsIn({ language, text }: Block): string[] {
  if (['sh', 'bash', 'shell'].includes(language)) {
    const lines = text.replace(/\\\n */g, '').split('\n');
    return lines.map((line) => line.replace(/(^| )#.*/, '').trim()).filter(Boolean);
  }
  if (!['', 'console', 'text'].includes(language)) return [];
  return [...text.matchAll(/^\w*[#$] (.*)$/gm)].map(([, command = '']) => command);
}
