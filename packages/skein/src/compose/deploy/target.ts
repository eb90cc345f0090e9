import { CommandError } from '../../base/command-error.ts';
import { EngineError } from '../../base/engine-client/errors.ts';
import type { Json, JsonObject } from '../../base/json.ts';
import type { Context } from '../../cli/command/command.ts';
import { readService, writeService } from '../../cli/commands/service/update.ts';

const maxAttempts = 3;

/** The stack that a command changes. A dry run only says what would change. */
export class Target {
  readonly context: Context;
  readonly stack: string;
  readonly isDryRun: boolean;

  constructor(context: Context, stack: string, isDryRun: boolean) {
    this.context = context;
    this.stack = stack;
    this.isDryRun = isDryRun;
  }

  /** @returns undefined if the object does not exist. */
  async find(path: string): Promise<Json | undefined> {
    try {
      return await this.context.client.json('GET', path);
    } catch (error) {
      if (error instanceof EngineError && error.status === 404) return undefined;
      throw error;
    }
  }

  /** Creates a network, secret, config or service. @returns the daemon's answer, which is null in a dry run. */
  async create(kind: string, name: string, body: Json, headers = {}): Promise<Json> {
    this.say(`${this.isDryRun ? 'Would create' : 'Creating'} ${kind} ${name}`);
    if (this.isDryRun) return null;
    return await failing(
      `create ${kind} ${name}`,
      this.context.client.json('POST', `/${kind}s/create`, { body, headers }),
    );
  }

  /**
   * Writes a service's spec. Its version also grows when only its status changes, so it is read just before, and again
   * if the manager was faster. @returns the daemon's warnings.
   */
  async writeService(id: string, spec: JsonObject, options: Parameters<typeof writeService>[3]): Promise<string[]> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await writeService(this.context, await readService(this.context, id), spec, options);
      } catch (error) {
        const isStale = error instanceof EngineError && error.reason.includes('update out of sequence');
        if (!isStale || attempt === maxAttempts) throw error;
      }
    }
  }

  async remove(kind: string, name: string, id: string): Promise<void> {
    this.say(`${this.isDryRun ? 'Would remove' : 'Removing'} ${kind} ${name}`);
    if (!this.isDryRun) await this.context.client.text('DELETE', `/${kind}s/${id}`);
  }

  say(line: string): void {
    this.context.out.write(`${line}\n`);
  }

  warn(line: string): void {
    this.context.err.write(`${line}\n`);
  }
}

/** Begins the error of a request with `failed to <what>`, as docker does. */
export async function failing<Result>(what: string, done: Promise<Result>): Promise<Result> {
  try {
    return await done;
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    throw new CommandError(`failed to ${what}: ${error.message}`, 1, { cause: error });
  }
}
