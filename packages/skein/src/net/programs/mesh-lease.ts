/**
 * The time until which the maps of the routing mesh count. Earlier releases do not update them, and the entrance's links
 * outlive every daemon. Without an end, they would send packets to the former place of an address after a downgrade.
 */
import { errorText, type Logger } from '../../base/index.ts';

const renewalMs = 10_000;
const leaseNs = 15_000_000_000n;
/** The earliest time. 0 would mean another kind of network. */
const expired = 1n;

export class MeshLease implements Disposable {
  readonly #logger: Logger;
  #write: ((until: bigint) => void) | undefined;
  #timer: NodeJS.Timeout | undefined;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /** Writes the lease now and before each end. @param write takes nanoseconds of the kernel's monotonic clock. */
  keep(write: (until: bigint) => void): void {
    this.#write = write;
    write(nextEnd());
    this.#timer ??= setInterval(() => this.#writeOrLog(nextEnd()), renewalMs).unref();
  }

  [Symbol.dispose](): void {
    this.end();
  }

  /** Hands the packets to the kernel, until the next `keep`. */
  end(): void {
    clearInterval(this.#timer);
    this.#timer = undefined;
    this.#writeOrLog(expired);
    this.#write = undefined;
  }

  #writeOrLog(until: bigint): void {
    try {
      this.#write?.(until);
    } catch (error) {
      this.#logger.error({ error: errorText(error) }, "cannot write the lease of the routing mesh's fast path");
    }
  }
}

const nextEnd = (): bigint => process.hrtime.bigint() + leaseNs;
