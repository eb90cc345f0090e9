/** Notices when the host loses an address that its membership uses. */
import { setTimeout as sleep } from 'node:timers/promises';
import { addressProblem, withReplacedAddress } from './current-address.ts';
import type { MembershipContext } from './membership.ts';
import type { MembershipState } from './state.ts';

const addressCheckMs = 5_000;

interface WatchedNode extends Pick<MembershipContext, 'logger' | 'closing'> {
  state(): MembershipState | undefined;
  mayBePublic(): boolean;
  /** Continues with the host's new address. */
  move(from: MembershipState, to: MembershipState): Promise<void>;
}

export class AddressWatch {
  /** Resolves after the node has begun to close. */
  readonly ended: Promise<void>;
  readonly #node: WatchedNode;
  /** Whether the last check found that the host has lost an address. */
  #lacksAddress = false;

  constructor(node: WatchedNode) {
    this.#node = node;
    this.ended = this.#watch();
  }

  /** @returns the problem and its remedy, or ''. */
  problem(): string {
    const state = this.#node.state();
    return this.#lacksAddress && state ? addressProblem(state) : '';
  }

  async #watch(): Promise<void> {
    const { logger, closing } = this.#node;
    while (await sleep(addressCheckMs, true, { signal: closing, ref: false }).catch(() => false))
      await this.#check().catch((err: unknown) => logger.error({ err }, "could not follow the host's address"));
  }

  async #check(): Promise<void> {
    const state = this.#node.state();
    const problem = state ? addressProblem(state) : '';
    // An address may be gone for a moment while DHCP renews it.
    const next =
      state && problem && this.#lacksAddress ? await withReplacedAddress(state, this.#node.mayBePublic()) : undefined;
    if (problem && !this.#lacksAddress) this.#node.logger.warn(problem);
    this.#lacksAddress = problem !== '';
    if (state && next) await this.#node.move(state, next);
  }
}
