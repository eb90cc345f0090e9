/** Makes a key for `npm run package` with the commands of the manual. */
import { execFileSync } from 'node:child_process';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { commandsOf } from './guide.ts';

/** @param change edits the commands, for a key of a wrong kind. @returns the value of SKEIN_SIGNING_KEY. */
export function makeSigningKey(change = (script: string): string => script): string {
  using home = mkdtempDisposableSync(join(tmpdir(), 'skein-key-'));
  const commands = change(commandsOf('docs/internals/releasing.md#the-signing-key', 2).join('\n'));
  const script = `trap 'gpgconf --kill all' EXIT\n${commands}\ncat signing-key.asc`;
  const env = { ...process.env, GNUPGHOME: home.path };
  return execFileSync('sh', ['-ec', script], { cwd: home.path, env, encoding: 'utf8', stdio: 'pipe' });
}
