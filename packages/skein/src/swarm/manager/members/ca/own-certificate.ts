import { delay, errorText } from '../../../../base/index.ts';
import { dateCheckMs, type NodeIdentity } from '../../../identity/index.ts';
import type { LoopContext } from '../../model/loop.ts';
import { issuerOf } from './authority.ts';

interface OwnCertificateOptions extends LoopContext {
  readonly identity: NodeIdentity;
}

/**
 * Signs a new certificate for this manager whenever its own is not valid at the host's date: it was off for long, or the clock
 * is or was wrong. Nobody accepts its port then, so it cannot ask for a renewal.
 */
export class OwnCertificate implements AsyncDisposable {
  readonly #closing = new AbortController();
  readonly #running: Promise<void>;

  private constructor(options: OwnCertificateOptions) {
    this.#running = this.#run(options);
  }

  /** Resolves after the first check. */
  static async keep(options: OwnCertificateOptions): Promise<OwnCertificate> {
    await replaceIfInvalid(options);
    return new OwnCertificate(options);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#closing.abort();
    await this.#running;
  }

  async #run(options: OwnCertificateOptions): Promise<void> {
    const { signal } = this.#closing;
    while (!signal.aborted) {
      try {
        await delay(options.clock, dateCheckMs, signal);
        await replaceIfInvalid(options);
      } catch (error) {
        if (!signal.aborted)
          options.logger.error({ error: errorText(error) }, "cannot sign this manager's certificate");
      }
    }
  }
}

async function replaceIfInvalid({ store, identity, logger }: OwnCertificateOptions): Promise<void> {
  if (!identity.isExpired && !identity.isEarly) return;
  const { organization, notBefore, notAfter } = identity.credentials;
  const cluster = store.view((tx) => tx.get('cluster', organization));
  const issuer = issuerOf(cluster);
  if (!issuer) return;
  const rootCa = Buffer.from(cluster?.rootCa?.caCert ?? []).toString('latin1');
  await identity.reissue(issuer.authority, rootCa, issuer.seconds);
  logger.warn(
    { notBefore: new Date(notBefore), notAfter: new Date(notAfter) },
    "this manager's certificate was not valid at this host's date, so it has signed a new one; check the clock",
  );
}
