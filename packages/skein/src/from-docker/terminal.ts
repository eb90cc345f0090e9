/** The output and the questions of the command. */
import type { Writable } from 'node:stream';
import { SkeinError } from '../base/index.ts';
import { confirm } from '../cli/commands/confirm.ts';
import { readUnlockKey } from '../cli/commands/swarm/lock.ts';
import type { Streams } from '../cli/index.ts';
import { escaping } from '../cli/output/terminal.ts';

export class Terminal {
  readonly streams: Streams;
  readonly #out: Writable;
  readonly #asks: boolean;
  #unlockKey: string | undefined;

  /** @param assumesYes skips questions. Without a terminal, there are none either. */
  constructor(streams: Streams, assumesYes: boolean) {
    this.streams = streams;
    this.#out = escaping(streams.out);
    this.#asks = !assumesYes && 'isTTY' in streams.stdin && streams.stdin.isTTY === true;
  }

  print(...lines: readonly string[]): void {
    this.#out.write(lines.map((line) => `${line}\n`).join(''));
  }

  /** Prints nothing if there are no lines. */
  section(title: string, lines: readonly string[]): void {
    if (lines.length > 0) this.print(`${title}:`, ...lines.map((line) => `  ${line}`));
  }

  /** @throws SkeinError Canceled if the user says no. */
  async confirm(warning: string): Promise<void> {
    if (this.#asks && !(await confirm(this.streams, warning))) throw new SkeinError('Canceled', 'nothing was changed');
  }

  /** Asks once. The key stays in memory. */
  async unlockKey(): Promise<string> {
    this.#unlockKey ??= await readUnlockKey(
      this.streams,
      'this manager is locked: give its unlock key on standard input',
    );
    return this.#unlockKey;
  }

  /** Asks for the unlock key only if `read` needs one. */
  async withKey<T>(read: (unlockKey: string | undefined) => Promise<T>): Promise<T> {
    try {
      return await read(this.#unlockKey);
    } catch (error) {
      const needsKey = error instanceof SkeinError && error.code === 'Unauthenticated';
      if (!needsKey || this.#unlockKey !== undefined) throw error;
      return await read(await this.unlockKey());
    }
  }
}
