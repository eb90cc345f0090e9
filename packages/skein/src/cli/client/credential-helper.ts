/** Runs Docker's credential helpers: programs named `docker-credential-NAME` that keep passwords in a keychain. */

import { CommandError } from '../../base/command-error.ts';
import type { RegistryAuth } from '../../base/engine-api/index.ts';
import { asObject, asText, type JsonObject, parseJson } from '../../base/text/json.ts';
import type { Environment } from './settings.ts';

/** A helper may ask the user to unlock the keychain. */
const timeoutMs = 120_000;
/** The user name that marks the secret as an identity token. */
const tokenUser = '<token>';

export interface Login {
  readonly username: string;
  readonly password: string;
  readonly identitytoken?: string;
}

export class CredentialHelper {
  readonly #program: string;
  readonly #environment: Environment;

  constructor(name: string, environment: Environment) {
    this.#program = `docker-credential-${name}`;
    this.#environment = environment;
  }

  /** @throws CommandError */
  get(server: string): RegistryAuth | undefined {
    const text = this.#run('get', server);
    if (text === undefined) return undefined;
    let answer: JsonObject;
    try {
      answer = asObject(parseJson(text));
    } catch {
      // The parser's message would quote the answer, which may be a password.
      throw new CommandError(`${this.#program} get did not answer with JSON`);
    }
    const [username, secret] = [asText(answer.Username), asText(answer.Secret)];
    if (secret === '') return undefined;
    return username === tokenUser ? { identitytoken: secret } : { username, password: secret };
  }

  store(ServerURL: string, { username, password, identitytoken }: Login): void {
    const Username = identitytoken ? tokenUser : username;
    this.#run('store', JSON.stringify({ ServerURL, Username, Secret: identitytoken || password }));
  }

  /** @returns whether the helper had credentials. */
  erase(server: string): boolean {
    return this.#run('erase', server) !== undefined;
  }

  /** @returns the output, or undefined if the helper has no such credentials. */
  #run(action: string, input: string): string | undefined {
    const { spawnSync } = process.getBuiltinModule('node:child_process');
    const options = { input, env: this.#environment, encoding: 'utf8', timeout: timeoutMs } as const;
    const { status, stdout, stderr, error } = spawnSync(this.#program, [action], options);
    if (status === 0) return stdout;
    if (error && 'code' in error && error.code === 'ENOENT')
      throw new CommandError(
        `${this.#program} is not in PATH: install it, or remove it from credsStore and credHelpers in Docker's config.json`,
      );
    if (stdout?.includes('credentials not found')) return undefined;
    const reason = status === null ? (error?.message ?? 'killed') : `${stdout} ${stderr}`.trim();
    throw new CommandError(`${this.#program} ${action} failed: ${reason}`);
  }
}
