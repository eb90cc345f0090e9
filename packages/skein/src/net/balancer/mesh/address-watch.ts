/** Notices that addresses of the host come and go. */
import { type NetworkNamespace, RouteMonitor } from '@skein/netlink';

/** Changes within this time cause one check. */
const collectMs = 100;
/** Time between two checks without a notification: usually, and once the notifications have failed. */
const auditMs = { usual: 30_000, unwatched: 1_000 } as const;

export class AddressWatch implements Disposable {
  readonly #monitor: RouteMonitor;
  readonly #check: () => void;
  #audit: NodeJS.Timeout;
  #due: NodeJS.Timeout | undefined;
  #isClosed = false;

  /** @param check is called when the addresses may have changed, also after lost notifications. It must not throw. */
  constructor(host: NetworkNamespace, check: () => void, failed: (error: unknown) => void) {
    this.#monitor = RouteMonitor.open(host, ['address']).unref();
    this.#check = check;
    this.#audit = setInterval(check, auditMs.usual).unref();
    this.#follow().catch((error: unknown) => {
      if (this.#isClosed) return;
      clearInterval(this.#audit);
      this.#audit = setInterval(check, auditMs.unwatched).unref();
      failed(error);
    });
  }

  [Symbol.dispose](): void {
    this.#isClosed = true;
    this.#monitor[Symbol.dispose]();
    clearInterval(this.#audit);
    clearTimeout(this.#due);
  }

  async #follow(): Promise<void> {
    for await (const _event of this.#monitor) {
      if (this.#isClosed) return;
      this.#due ??= setTimeout(() => {
        this.#due = undefined;
        this.#check();
      }, collectMs).unref();
    }
  }
}
