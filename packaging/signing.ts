/** Signs with an OpenPGP key, in a keyring of its own. The key has to be Ed25519, because the command verifies no other. */
import { execFileSync } from 'node:child_process';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const howToMake = 'docs/internals/releasing.md shows how to make one';
const gpgMs = 60_000;

export class Signer implements Disposable {
  /** The 32 bytes of the public key, in hexadecimal. */
  readonly key: string;
  readonly #home = mkdtempDisposableSync(join(tmpdir(), 'skein-gpg-'));
  readonly #fingerprint: string;

  /** @param secretKey as `gpg --armor --export-secret-keys` prints it. @throws Error if it cannot sign. */
  constructor(secretKey: string) {
    try {
      this.#gpg(['--import'], secretKey);
      const listing = this.#gpg(['--with-colons', '--with-key-data', '--list-secret-keys']).toString();
      const [first = '', ...others] = listing.split(/^(?=sec:)/m);
      const [primary = ''] = first.split(/^ssb:/m);
      const key = /^pkd:1:\d+:40(\w{64}):/m.exec(primary)?.[1];
      if (others.length > 0) throw new Error('it has several keys');
      if (!key || !/^sec:.*:ed25519:/.test(primary)) throw new Error('it is no secret key of the type Ed25519');
      this.key = key.toLowerCase();
      this.#fingerprint = /^fpr:+(\w+)/m.exec(primary)?.[1] ?? '';
      // A key with a passphrase fails here, before the build.
      this.detachedSignature('');
    } catch (cause) {
      this[Symbol.dispose]();
      const reason = (cause as { stderr?: Buffer }).stderr?.toString().trim() ?? (cause as Error).message;
      throw new Error(`cannot sign with SKEIN_SIGNING_KEY: ${reason}\n${howToMake}`, { cause });
    }
  }

  publicKey(): Buffer {
    return this.#gpg(['--export', this.#fingerprint]);
  }

  detachedSignature(text: string, hash = 'SHA512'): Buffer {
    return this.#sign('--detach-sign', text, hash);
  }

  /** @returns the text with its signature. */
  clearSigned(text: string): Buffer {
    return this.#sign('--clearsign', text, 'SHA512');
  }

  #sign(how: string, text: string, hash: string): Buffer {
    // With "!", gpg takes no subkey.
    return this.#gpg([how, '--local-user', `${this.#fingerprint}!`, '--digest-algo', hash], text);
  }

  #gpg(words: readonly string[], input = ''): Buffer {
    const options = ['--homedir', this.#home.path, '--batch', '--quiet', '--pinentry-mode', 'error'];
    return execFileSync('gpg', [...options, ...words], { input, stdio: 'pipe', timeout: gpgMs });
  }

  [Symbol.dispose](): void {
    using home = this.#home;
    execFileSync('gpgconf', ['--homedir', home.path, '--kill', 'all'], { timeout: gpgMs });
  }
}
