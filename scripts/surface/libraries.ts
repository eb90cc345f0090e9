/** Emits the type declarations of the libraries, and loads those of releases beside today's source. */
import { join, relative } from 'node:path';
import ts from 'typescript';
import { Comparison } from './comparison.ts';

const libraries = ['gossip', 'netlink'];

export interface ReleasedLibraries {
  readonly commit: string;
  /** Path below `packages` → text. */
  readonly declarations: Readonly<Record<string, string>>;
}

const sourceEntry = (root: string, library: string): string => join(root, 'packages', library, 'src/index.ts');
const declaredEntry = (folder: string, library: string): string => join(folder, library, 'src/index.d.ts');

/** Creates a program that sees `files` as if they were on disk. */
function load(root: string, entries: string[], files: ReadonlyMap<string, string> = new Map()): ts.Program {
  const configFile = join(root, 'tsconfig.json');
  const { config } = ts.readConfigFile(configFile, ts.sys.readFile);
  const { options } = ts.convertCompilerOptionsFromJson(config.compilerOptions, root, configFile);
  const output = { noEmit: false, noCheck: true, declaration: true, emitDeclarationOnly: true, removeComments: true };
  const host = ts.createCompilerHost(options);
  host.fileExists = (file) => files.has(file) || ts.sys.fileExists(file);
  host.readFile = (file) => files.get(file) ?? ts.sys.readFile(file);
  host.directoryExists = undefined;
  host.jsDocParsingMode = ts.JSDocParsingMode.ParseNone;
  return ts.createProgram(entries, { ...options, ...output }, host);
}

/** @returns the declaration files that the libraries' entry points lead to. */
export function declarationsOf(root: string): Record<string, string> {
  const folder = join(root, 'released');
  const emitted = new Map<string, string>();
  const sources = libraries.map((library) => sourceEntry(root, library));
  load(root, sources).emit(undefined, (file, text) =>
    emitted.set(join(folder, relative(join(root, 'packages'), file)), text),
  );
  const entries = libraries.map((library) => declaredEntry(folder, library));
  const reached = load(root, entries, emitted)
    .getSourceFiles()
    .filter(({ fileName }) => emitted.has(fileName));
  return Object.fromEntries(reached.map(({ fileName, text }) => [relative(folder, fileName), text]));
}

/** @returns a line for each change in the libraries below `root` that breaks programs for one of the releases. */
export function libraryChanges(root: string, releases: readonly ReleasedLibraries[]): string[] {
  const folderOf = (commit: string): string => join(root, 'released', commit);
  const files = new Map<string, string>();
  for (const { commit, declarations } of releases) {
    for (const [path, text] of Object.entries(declarations)) files.set(join(folderOf(commit), path), text);
  }
  const program = load(root, [...files.keys(), ...libraries.map((library) => sourceEntry(root, library))], files);
  return releases.flatMap(({ commit }) =>
    libraries.flatMap((library) =>
      new Comparison(program)
        .modules(declaredEntry(folderOf(commit), library), sourceEntry(root, library))
        .map((change) => `${commit}: @skein/${library} ${change}`),
    ),
  );
}
