/** The part of the guard that all networks of a host share: the rules, and the counts that nobody has taken yet. */
import { type LinkAttachment, supportedAttachment } from '@skein/netlink';
import type { RuleSet } from '../../../base/policy/index.ts';
import { memberText } from './entries.ts';
import type { VerdictCount } from './types.ts';

/** Further kinds of attempts are not counted until the counts are taken. */
const mostCounts = 32_768;

export class Enforcement {
  /** Undefined until this daemon has got them. The programs of an earlier daemon keep theirs until then. */
  rules: RuleSet | undefined;
  #isAdopting = false;
  #attachment: LinkAttachment | undefined;
  /** BOUNDED by `mostCounts`. */
  readonly #counts = new Map<string, VerdictCount>();

  /** @param attachment by default the best one that the kernel supports. */
  constructor(attachment?: LinkAttachment) {
    this.#attachment = attachment;
  }

  /** @throws SystemError if this host cannot attach programs. */
  get attachment(): LinkAttachment {
    this.#attachment ??= supportedAttachment();
    return this.#attachment;
  }

  /** This host's endpoints are not all known yet, so the maps must not follow them. */
  get isAdopting(): boolean {
    return this.#isAdopting;
  }

  async whileAdopting(adopt: () => Promise<void>): Promise<void> {
    this.#isAdopting = true;
    try {
      await adopt();
    } finally {
      this.#isAdopting = false;
    }
  }

  count(counts: readonly VerdictCount[]): void {
    for (const each of counts) {
      const { networkId, client, server, protocol, port, verdict } = each;
      const key = [networkId, memberText(client), memberText(server), protocol, port, verdict].join();
      const known = this.#counts.get(key);
      if (known === undefined && this.#counts.size >= mostCounts) continue;
      this.#counts.set(key, { ...each, count: each.count + (known?.count ?? 0) });
    }
  }

  takeCounts(): VerdictCount[] {
    const counts = [...this.#counts.values()];
    this.#counts.clear();
    return counts;
  }
}
