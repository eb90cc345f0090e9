/** The inputs of a long test are the files that can change its result: those of its areas, and those that it reads. */
import { execFileSync, spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { type Area, areaOf, areasOfTest, everything, harness, outside } from './areas.ts';

/** Tests, their helpers and pages lie among the product's source, but are not in the build. */
const isNotBuilt = /\.(test|long)\.tsx?$|\/(testing|fixtures)\b|\.md$/;
/** They list pages that their importers do not read. */
const listsOfPages = ['e2e/support/not-run.ts', 'e2e/support/markdown.ts'];

function concernedArea(path: string): Area {
  const area = areaOf(path);
  return area !== harness && isNotBuilt.test(path) ? outside : area;
}

function canRead(file: string, named: string): boolean {
  // A lab runs the whole build, so its imports say nothing about the code that it tests. Its areas do.
  if (file.startsWith('e2e/')) return concernedArea(named) === outside;
  // The product names pages in its messages.
  return concernedArea(file) === outside || named.startsWith('packages/');
}

/** The files of a checkout at one moment. It reads a file's text once, when a test first needs it. */
export class Checkout {
  readonly commit: string;
  readonly #root: string;
  /** Git's ID of each committed file's content. */
  readonly #blobs: ReadonlyMap<string, string>;
  readonly #uncommitted: ReadonlySet<string>;
  readonly #areas: ReadonlyMap<string, Area>;
  readonly #named = new Map<string, readonly string[]>();
  readonly #changes = new Map<string, readonly string[]>();

  constructor(root: string) {
    this.#root = root;
    this.commit = this.#git('rev-parse', 'HEAD').slice(0, 12);
    const tree = this.#list('ls-tree', '-r', '--format=%(objectname)%(path)', this.commit);
    this.#blobs = new Map(tree.map((entry) => [entry.slice(40), entry.slice(0, 40)]));
    this.#uncommitted = new Set(this.#changesSince(this.commit));
    const paths = [...this.#blobs.keys(), ...this.#uncommitted].sort();
    this.#areas = new Map(paths.map((path) => [path, concernedArea(path)]));
  }

  /** @returns the same text for the same inputs, in any commit of any clone. Undefined if one is not committed. */
  digestOf(test: string): string | undefined {
    const inputs = [...this.#areas.keys()].filter(this.#isInputOf(test));
    if (inputs.some((path) => this.#uncommitted.has(path))) return undefined;
    const lines = inputs.map((path) => `${this.#blobs.get(path)} ${path}\n`);
    return createHash('sha256').update(lines.join('')).digest('hex').slice(0, 12);
  }

  /** @returns the inputs that differ from those in `commit`, whether the change is committed or not. */
  changedInputs(test: string, commit: string): string[] {
    return this.#changesSince(commit).filter(this.#isInputOf(test));
  }

  /** @returns the last commit that this checkout shares with `revision`, or undefined if the clone has none. */
  forkOf(revision: string): string | undefined {
    return this.#ask('merge-base', '--end-of-options', revision, this.commit)?.slice(0, 12);
  }

  has(commit: string): boolean {
    return this.#changes.has(commit) || this.#ask('cat-file', '-e', `${commit}^{commit}`) !== undefined;
  }

  #isInputOf(test: string): (path: string) => boolean {
    const own = areasOfTest(test);
    const areaAt = (path: string): Area => this.#areas.get(path) ?? concernedArea(path);
    if (own.includes(harness)) return (path) => areaAt(path) === harness;
    const read = new Set([test]);
    for (const file of read) for (const path of this.#namedBy(file)) read.add(path);
    return (path) => read.has(path) || areaAt(path) === everything || own.includes(areaAt(path));
  }

  /** @returns the files that `file` imports or names: modules, pages, scripts, and the folders of fixtures beside it. */
  #namedBy(file: string): readonly string[] {
    const known = this.#named.get(file);
    if (known !== undefined) return known;
    const path = join(this.#root, file);
    if (!/\.(tsx?|yml)$/.test(file) || !existsSync(path)) return [];
    const code = readFileSync(path, 'utf8').replace(/^\s*(\/\/|\/?\*).*/gm, '');
    const files = (code.match(/(?<![\w./-])[\w./-]+\.(tsx?|md|sh|ya?ml|json)\b/g) ?? [])
      .flatMap((name) => [dirname(file), '.', 'docs'].map((folder) => join(folder, name)))
      .filter((each) => this.#areas.has(each) && !(each.endsWith('.md') && listsOfPages.includes(file)));
    const libraries = [...code.matchAll(/'@skein\/(\w+)(?:\/(\w+))?'/g)].map(
      ([, library, entry = 'index']) => `packages/${library}/src/${entry}.ts`,
    );
    const fixtures = [...code.matchAll(/import\.meta\.dirname, ['`]([\w./-]+)/g)]
      .map(([, name = '']) => join(dirname(file), name, '/'))
      .filter((folder) => folder.startsWith('e2e/') && !file.startsWith(folder))
      .flatMap((folder) => [...this.#areas.keys()].filter((each) => each.startsWith(folder)));
    const named = [...files, ...libraries, ...fixtures].filter((each) => canRead(file, each));
    this.#named.set(file, named);
    return named;
  }

  #changesSince(commit: string): readonly string[] {
    const changes = this.#changes.get(commit) ?? [
      ...this.#list('diff', '--name-only', '--no-renames', commit),
      ...this.#list('ls-files', '--others', '--exclude-standard'),
    ];
    this.#changes.set(commit, changes);
    return changes;
  }

  #git(...words: string[]): string {
    return execFileSync('git', words, { cwd: this.#root, encoding: 'utf8', maxBuffer: 2 ** 26 });
  }

  #list(command: string, ...words: string[]): string[] {
    return this.#git(command, '-z', ...words)
      .split('\0')
      .filter(Boolean);
  }

  /** @returns undefined if git says no. */
  #ask(...words: string[]): string | undefined {
    const { status, stdout } = spawnSync('git', words, { cwd: this.#root, encoding: 'utf8' });
    return status === 0 ? stdout : undefined;
  }
}
