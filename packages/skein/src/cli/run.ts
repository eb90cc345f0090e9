import type { Readable, Writable } from 'node:stream';
import { CommandError } from '../base/command-error.ts';
import { SkeinError } from '../base/errors.ts';
import { Client } from './client/client.ts';
import { contextWithManagers, resolveHost, targetFlags, targetVariables } from './client/target.ts';
import { type Command, type CommandGroup, checkArity } from './command/command.ts';
import { FlagError, SilentExit, usageExitCode } from './command/errors.ts';
import { Flags, flagTable, type ParsedLine, parseLine } from './command/flags.ts';
import { commandHelp, entryLines, flagLines, groupHelp, type HelpEntry, usageLine } from './command/help.ts';
import { interruptedExitCode } from './command/interruption.ts';
import { escaping } from './output/terminal.ts';
import { program } from './program.ts';
import { findCommand, firstSteps, groups, shortcutOnly, shortcuts, suitsAnyManager } from './tree.ts';
import { clientVersion } from './version.ts';

/** The streams and environment of one run of the CLI. */
export interface Streams {
  readonly stdin: Readable;
  readonly out: Writable;
  readonly err: Writable;
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** Aborted by an `Interruption` if the process is to end. */
  readonly signal: AbortSignal;
  /** Hears the name of the command that begins, without its group. */
  readonly onCommand?: (name: string) => void;
}

/** A command that Docker does not have: `daemon` or `lab`. Receives the arguments after its name. */
export interface ExtraCommand {
  readonly name: string;
  readonly summary: string;
  run(argv: readonly string[]): Promise<number>;
}

const globalFlags = flagTable(`
  --config string         Location of client config files
  -D, --debug             Show a stack trace for unexpected errors
  ${targetFlags}
  -l, --log-level string  Not supported: only the daemon writes a log
  -v, --version           Print version information and quit
`);

/**
 * Runs one command line and prints its output and errors.
 * @param argv the arguments after the program's name.
 * @returns the exit code.
 */
export async function run(
  argv: readonly string[],
  streams: Streams,
  extras: readonly ExtraCommand[] = [],
): Promise<number> {
  let configured = { ...streams, out: escaping(streams.out), err: escaping(streams.err) };
  try {
    const globals = withUsage(`${program} [OPTIONS] COMMAND [ARG...]`, program, () =>
      parseLine(argv, globalFlags, false),
    );
    configured = { ...configured, environment: environmentOf(globals.flags, streams.environment) };
    return await dispatch(globals, configured, extras);
  } catch (error) {
    return report(error, configured);
  }
}

function report(error: unknown, { err, signal, environment }: Streams): number {
  if (error instanceof SilentExit) return error.exitCode;
  if (error instanceof CommandError) {
    err.write(`${error.message}\n`);
    return error.exitCode;
  }
  if (signal.aborted) return interruptedExitCode(signal);
  if (error instanceof SkeinError) {
    err.write(`${program}: ${error.message}\n`);
    return 1;
  }
  if (error instanceof Error && 'code' in error && error.code === 'ECONNRESET') {
    err.write(`${program}: the daemon's answer is incomplete: it has stopped, or its log has the reason\n`);
    return 1;
  }
  const text = error instanceof Error ? (environment.SKEIN_DEBUG && error.stack) || error.message : String(error);
  err.write(`${program}: unexpected error: ${text}\n`);
  return 1;
}

/** @returns the environment with the variables that global flags stand for. */
function environmentOf(flags: Flags, environment: Streams['environment']): Streams['environment'] {
  return {
    ...environment,
    ...targetVariables(flags),
    ...(flags.changed('config') && { DOCKER_CONFIG: flags.text('config') }),
    ...(flags.on('debug') && { SKEIN_DEBUG: '1' }),
  };
}

async function dispatch(
  { flags, help, args }: ParsedLine,
  streams: Streams,
  extras: readonly ExtraCommand[],
): Promise<number> {
  if (flags.changed('log-level'))
    throw new CommandError(`--log-level is not supported, see ${program} --help`, usageExitCode);
  let words = args;
  if (flags.on('version')) {
    streams.out.write(`Skein version ${clientVersion}\n`);
    return 0;
  }
  const asked = words[0] === 'help';
  if (asked) words = words.slice(1);
  const [name, ...rest] = words;
  if (name === undefined) {
    streams.out.write(programHelp(extras));
    return 0;
  }
  const extra = extras.find((candidate) => candidate.name === name);
  if (extra && flags.changed('context'))
    throw new CommandError(`${program} ${name} acts on this machine, and takes no --context`, usageExitCode);
  if (extra && process.platform !== 'linux')
    throw new CommandError(`${program} ${name} acts on this machine, and needs Linux: run it on a server`);
  if (extra) return await extra.run(help || asked ? ['--help'] : rest);
  const found = await findTarget(name, help || asked ? [...rest, '--help'] : rest);
  if (typeof found === 'string') {
    streams.out.write(found);
    return 0;
  }
  await runCommand(found, flags, streams);
  return 0;
}

interface Target {
  readonly path: string;
  readonly command: Command;
  readonly group: string;
  readonly argv: readonly string[];
}

/** @returns the command with these names, or the help text if only a group was named. */
async function findTarget(name: string, rest: readonly string[]): Promise<Target | string> {
  const shortcut = shortcuts.find((candidate) => candidate.name === name);
  const group = groups.find((candidate) => candidate.name === (shortcut?.group ?? name));
  if (!group)
    throw new CommandError(
      `${program}: unknown command: ${program} ${name}\n\nRun '${program} --help' for more information`,
    );
  const commands = await group.load();
  if (shortcut) {
    const command = findCommand(commands, shortcut.command);
    if (!command) throw new Error(`no command ${shortcut.group} ${shortcut.command}`);
    return { path: `${program} ${name}`, command, group: group.name, argv: rest };
  }
  return findInGroup(group, commands, verbFirst(group, rest));
}

/** Turns `-f a.yml up` into `up --file=a.yml`. */
function verbFirst({ name, leadingFlags }: CommandGroup, words: readonly string[]): readonly string[] {
  if (leadingFlags === undefined) return words;
  const path = `${program} ${name}`;
  const parse = () => parseLine(words, flagTable(leadingFlags), false);
  const { flags, help, args } = withUsage(`${path} [OPTIONS] COMMAND`, path, parse);
  if (help || args.length === 0) return ['--help'];
  return args.toSpliced(1, 0, ...flags.given().flatMap((flag) => flags.list(flag).map((text) => `--${flag}=${text}`)));
}

function findInGroup(group: HelpEntry, commands: readonly Command[], rest: readonly string[]): Target | string {
  const callable = commands.filter((command) => !shortcutOnly.has(`${group.name} ${command.name}`));
  const path = `${program} ${group.name}`;
  const verb = rest[0];
  if (verb === undefined || verb === '--help' || verb === '-h') return groupHelp(path, group, callable);
  const command = findCommand(callable, verb);
  if (command) return { path: `${path} ${command.name}`, command, group: group.name, argv: rest.slice(1) };
  if (verb.startsWith('-'))
    throw new FlagError(
      `unknown flag: ${verb}\n\nUsage:  ${path} COMMAND\n\nRun '${path} --help' for more information`,
    );
  throw new CommandError(
    `${program}: unknown command: ${path} ${verb}\n\nUsage:  ${path}\n\nRun '${path} --help' for more information`,
  );
}

/** Runs the command of an extra group that `argv` names. */
export async function runInGroup(
  group: HelpEntry,
  commands: readonly Command[],
  argv: readonly string[],
  streams: Streams,
): Promise<void> {
  const found = findInGroup(group, commands, argv);
  if (typeof found === 'string') streams.out.write(found);
  else await runCommand(found, new Flags(globalFlags), streams);
}

async function runCommand({ path, command, group, argv }: Target, globals: Flags, streams: Streams): Promise<void> {
  const usage = usageLine(path, command);
  const { flags, args, help } = withUsage(usage, path, () => parseLine(argv, command.flags, command.interspersed));
  if (help) {
    streams.out.write(commandHelp(path, command, aliasPaths(group, command)));
    return;
  }
  try {
    checkArity(path, command.arity, args.length);
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    const see = command.arity.max === undefined ? 'See' : 'Run';
    throw new CommandError(
      `${program}: ${error.message}\n\nUsage:  ${usage}\n\n${see} '${path} --help' for more information`,
      1,
      { cause: error },
    );
  }
  streams.onCommand?.(command.name);
  // "self" is the context's own node.
  const mayChoose = suitsAnyManager(group, command.name) && !(group === 'node' && args.includes('self'));
  using client = (mayChoose && (await managerClient(globals, streams))) || clientOf(globals, streams);
  try {
    await command.run({ ...streams, client }, flags, args);
  } catch (error) {
    if (!(error instanceof CommandError) || error instanceof SilentExit) throw error;
    const { advised } = await import('./advice.ts');
    throw await advised(error, { client, group, command: command.name, args });
  }
}

/** @returns undefined unless the context knows its cluster's managers. */
async function managerClient(globals: Flags, { environment, signal, err }: Streams): Promise<Client | undefined> {
  const context = contextWithManagers(environment);
  if (context === undefined) return undefined;
  const { reachManager } = await import('./client/managers.ts');
  const warn = (line: string): void => void err.write(`WARNING: ${line}\n`);
  return await reachManager(context, resolveHost(globals, environment), { environment, signal, warn });
}

function clientOf(globals: Flags, { environment, signal, err }: Streams): Client {
  const resolve = () => {
    const host = resolveHost(globals, environment);
    // Scripts may read standard error.
    if (host.note && 'isTTY' in err && err.isTTY === true) err.write(`WARNING: ${host.note}\n`);
    return host;
  };
  return new Client(resolve, signal, environment);
}

/** @returns the names of a command as help lists them: `skein container ls, skein ps, …`. */
function aliasPaths(group: string, command: Command): string[] {
  const own = shortcutOnly.has(`${group} ${command.name}`)
    ? []
    : [command.name, ...command.aliases].map((name) => `${program} ${group} ${name}`);
  const short = shortcuts.filter((shortcut) => shortcut.group === group && shortcut.command === command.name);
  return [...own, ...short.map((shortcut) => `${program} ${shortcut.name}`)];
}

/** Adds the usage line to errors about flags. */
export function withUsage<Result>(usage: string, path: string, parse: () => Result): Result {
  try {
    return parse();
  } catch (error) {
    if (!(error instanceof FlagError)) throw error;
    throw new FlagError(`${error.message}\n\nUsage:  ${usage}\n\nRun '${path} --help' for more information`, {
      cause: error,
    });
  }
}

function programHelp(extras: readonly ExtraCommand[]): string {
  const section = (title: string, entries: readonly { name: string; summary: string }[]) =>
    `${title}:\n${entryLines(entries)}`;
  return `${[
    `Usage:  ${program} [OPTIONS] COMMAND`,
    "Docker Swarm's overlay network and the engine around it",
    section('First Steps', firstSteps),
    section(
      'Common Commands',
      shortcuts.filter((shortcut) => shortcut.common),
    ),
    section(
      'Management Commands',
      groups.filter((group) => group.section === 'management'),
    ),
    section(
      'Swarm Commands',
      groups.filter((group) => group.section === 'swarm'),
    ),
    section('Skein Commands', [...shortcuts.filter((shortcut) => shortcut.own), ...extras]),
    section(
      'Commands',
      shortcuts.filter((shortcut) => !shortcut.common && !shortcut.own),
    ),
    `Global Options:\n${flagLines(globalFlags)}`,
    `Run '${program} COMMAND --help' for more information on a command.`,
  ].join('\n\n')}\n`;
}
