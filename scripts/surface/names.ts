/** Lists the commands, flags, keys of daemon.json and routes of a source tree, from the tables that it runs on. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import type { Route } from '../../packages/skein/src/api/types.ts';
import type { FlagSpec } from '../../packages/skein/src/cli/command/flags.ts';

export async function namesOf(root: string): Promise<string[]> {
  const source = join(root, 'packages/skein/src');
  const lists = await Promise.all([commands, globalFlags, labCommands, keys, routes].map((list) => list(source)));
  return [...new Set(lists.flat())].sort();
}

/** @returns the names of the keys of daemon.json and of the daemon's flags. */
export async function settingsOf(root: string): Promise<string[]> {
  const source = join(root, 'packages/skein/src');
  return [...new Set([...(await keys(source)), ...printedNames(source, ['daemon'])])].sort();
}

/** A flag that starts or stops taking a value gets another name. */
function flagNames(command: string, { name, short, kind }: Pick<FlagSpec, 'name' | 'short' | 'kind'>): string[] {
  const long = `${command} --${name}${kind === 'bool' ? '' : ' VALUE'}`;
  return short ? [long, `${command} -${short} (--${name})`] : [long];
}

async function commands(source: string): Promise<string[]> {
  const tree: typeof import('../../packages/skein/src/cli/tree.ts') = await import(join(source, 'cli/tree.ts'));
  const names = tree.shortcuts.map(({ name, group, command }) => `skein ${name} (${group} ${command})`);
  for (const group of tree.groups) {
    for (const { name, aliases, flags } of await group.load()) {
      const path = `${group.name} ${name}`;
      const words = tree.shortcutOnly.has(path) ? [] : [name, ...aliases];
      names.push(...words.map((word) => `skein ${group.name} ${word}`));
      names.push(...flags.flatMap((flag) => flagNames(`skein ${path}`, flag)));
    }
  }
  return names;
}

async function globalFlags(source: string): Promise<string[]> {
  return [[], ['daemon']].flatMap((words) => printedNames(source, words));
}

/** The program and the daemon do not export their flag tables, but print them. */
function printedNames(source: string, words: readonly string[]): string[] {
  const command = ['skein', ...words].join(' ');
  const args = ['--conditions=source', join(source, 'main.ts'), ...words, '--help'];
  const help = execFileSync(process.execPath, args, { encoding: 'utf8', timeout: 120_000 });
  const flags = [...help.matchAll(/^ {2}(?:-(\w), | {4})--([\w-]+)(?: (\S+))?/gm)];
  return [
    ...[...help.matchAll(/^ {2}([a-z-]+) {2}/gm)].map(([, name]) => `${command} ${name}`),
    ...flags.flatMap(([, short, name = '', kind = 'bool']) => flagNames(command, { name, short, kind })),
  ];
}

async function labCommands(source: string): Promise<string[]> {
  const lab: typeof import('../../packages/skein/src/cli/commands/lab.ts') = await import(
    join(source, 'cli/commands/lab.ts')
  );
  const list = (path: string, flags: readonly FlagSpec[]) => [path, ...flags.flatMap((flag) => flagNames(path, flag))];
  const commands = lab.labCommands('').flatMap(({ name, flags }) => list(`skein lab ${name}`, flags));
  return ['skein', ...list('skein lab', lab.labFlags), ...commands];
}

async function keys(source: string): Promise<string[]> {
  const folder = join(source, 'daemon/configuration');
  const own: { keys: object } = await import(join(folder, 'keys.ts'));
  const docker: { dockerKeys: Record<string, { state: string }> } = await import(join(folder, 'docker-keys.ts'));
  const accepted = Object.entries(docker.dockerKeys).filter(([, { state }]) => state !== 'rejected');
  return [...Object.keys(own.keys), ...accepted.map(([name]) => name)].map((name) => `daemon.json ${name}`);
}

async function routes(source: string): Promise<string[]> {
  const folder = join(source, 'api/routes');
  const { allRoutes }: { allRoutes(engine: object): Route[] } = await import(join(folder, 'index.ts'));
  // No handler runs. The engine only has to have every part, so that optional routes are listed.
  const engine: object = new Proxy(() => engine, { get: () => engine });
  const nameOf = ({ method, path }: Route): string => `${method} ${path.replace(/:\w+/g, ':id')}`;
  const unsupported: Route[] = (await import(join(folder, 'unsupported.ts'))).unsupportedRoutes();
  const stubs = new Set(unsupported.map(nameOf));
  return allRoutes(engine)
    .map(nameOf)
    .flatMap((name) => (stubs.has(name) ? [`route ${name}`] : [`route ${name}`, `support for ${name}`]));
}
