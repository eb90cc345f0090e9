import type { Readable, Writable } from 'node:stream';
import { CommandError } from '../../base/command-error.ts';
import type { Client } from '../client/client.ts';
import { type FlagSpec, type Flags, flagTable } from './flags.ts';

/** The objects that a command works with: the daemon's client and the user's streams. */
export interface Context {
  /** Connects and negotiates the API version with the first request. */
  readonly client: Client;
  /** Both streams escape control characters in strings, but not in bytes (`output/terminal.ts`). */
  readonly out: Writable;
  readonly err: Writable;
  readonly stdin: Readable;
  /** Aborted by Ctrl-C. */
  readonly signal: AbortSignal;
  readonly environment: Readonly<Record<string, string | undefined>>;
}

/** The number of arguments that a command takes; without `max` there is no limit. */
export interface Arity {
  readonly min: number;
  readonly max?: number;
}

/** A command: its usage, flags and action. */
export interface Command {
  readonly name: string;
  readonly aliases: readonly string[];
  /** The usage line after the name, such as `[OPTIONS] SERVICE [SERVICE...]`. */
  readonly usage: string;
  readonly summary: string;
  readonly arity: Arity;
  readonly flags: readonly FlagSpec[];
  /** False if the first argument ends the flags because a command follows (`exec`, `run`). */
  readonly interspersed: boolean;
  /** False if a flag that is not given leaves its value unchanged, so that help must not show defaults. */
  readonly hasDefaults: boolean;
  run(context: Context, flags: Flags, args: string[]): Promise<void>;
}

/** The commands of one group (`service …`), loaded when one of them is called. */
export interface CommandGroup {
  readonly name: string;
  readonly summary: string;
  /** Flags of all its commands that may stand before the verb, too. */
  readonly leadingFlags?: string;
  load(): Promise<readonly Command[]>;
}

/** Defines a command. The number of its arguments follows from the usage line. */
export function command(
  line: string,
  summary: string,
  flags: string,
  run: Command['run'],
  options: { aliases?: readonly string[]; interspersed?: boolean; hasDefaults?: boolean; arity?: Arity } = {},
): Command {
  const [name = '', ...usage] = line.split(' ');
  return {
    name,
    usage: usage.join(' '),
    summary,
    flags: flagTable(flags),
    run,
    aliases: options.aliases ?? [],
    interspersed: options.interspersed ?? true,
    hasDefaults: options.hasDefaults ?? true,
    arity: options.arity ?? arityOf(usage),
  };
}

function arityOf(usage: readonly string[]): Arity {
  const words = usage.filter((word) => word !== '[OPTIONS]');
  const min = words.filter((word) => !word.startsWith('[')).length;
  return words.some((word) => word.includes('...')) ? { min } : { min, max: words.length };
}

/** @throws CommandError in docker's words if the number of arguments is wrong. */
export function checkArity(path: string, { min, max }: Arity, count: number): void {
  if (count >= min && (max === undefined || count <= max)) return;
  const plural = (number: number) => `${number} argument${number === 1 ? '' : 's'}`;
  if (max === 0) throw new CommandError(`'${path}' accepts no arguments`);
  if (max === undefined) throw new CommandError(`'${path}' requires at least ${plural(min)}`);
  if (min === max) throw new CommandError(`'${path}' requires ${plural(min)}`);
  if (min === 0) throw new CommandError(`'${path}' requires at most ${plural(max)}`);
  throw new CommandError(`'${path}' requires at least ${min} and at most ${plural(max)}`);
}
