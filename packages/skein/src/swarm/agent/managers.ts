import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { errorText, hasCode, type Logger } from '../../base/index.ts';
import { writeDurably } from '../../base/state/index.ts';
import type { WeightedPeer } from '../../base/swarmkit/gen/types_pb.js';

/** A manager that this node may connect to. */
export interface KnownManager {
  /** '' for an address from `swarm join`. */
  readonly nodeId: string;
  /** `host:port`. */
  readonly address: string;
}

export const knownManagersPath = (directory: string): string => join(directory, 'managers.json');

/** Longest accepted list of managers. */
const maxManagers = 1_000;

/** The managers that this node knows, stored on disk for the next start. BOUNDED by maxManagers. */
export class KnownManagers {
  readonly #path: string;
  readonly #logger: Logger;
  #managers: readonly KnownManager[];
  /** Address of the manager that had the last session. */
  #lastUsed = '';
  /** Addresses that failed since the last session. BOUNDED by maxManagers. */
  readonly #failed = new Set<string>();

  private constructor(path: string, managers: readonly KnownManager[], logger: Logger) {
    this.#path = path;
    this.#managers = managers;
    this.#logger = logger;
  }

  /** @param initial addresses to add to those in the file. */
  static async open(path: string, initial: readonly string[], logger: Logger): Promise<KnownManagers> {
    const remembered = await read(path, logger);
    const given = initial.filter((address) => !remembered.some((known) => known.address === address));
    return new KnownManagers(path, [...remembered, ...given.map((address) => ({ nodeId: '', address }))], logger);
  }

  all(): readonly KnownManager[] {
    return this.#managers;
  }

  addresses(): string[] {
    return this.#managers.map(({ address }) => address);
  }

  /** Whether no manager is left to try, so that the next attempt starts again with the first one. */
  get allFailed(): boolean {
    return this.#managers.every(({ address }) => this.#failed.has(address));
  }

  /**
   * @returns the manager to try next: that of the last session, then the others in the order of the list; undefined if none is
   * known.
   */
  next(): KnownManager | undefined {
    if (this.allFailed) this.#failed.clear();
    const left = this.#managers.filter(({ address }) => !this.#failed.has(address));
    return left.find(({ address }) => address === this.#lastUsed) ?? left[0];
  }

  /** The manager opened a session. */
  succeeded({ address }: KnownManager): void {
    this.#lastUsed = address;
    this.#failed.clear();
  }

  /** The manager is gone, or opened no session. It is tried again after all others. */
  failed({ address }: KnownManager): void {
    this.#lastUsed = '';
    this.#failed.add(address);
  }

  /**
   * Replaces the list with that of a Session message. An empty list is ignored, because it would leave no manager to
   * try.
   */
  async replace(peers: readonly WeightedPeer[]): Promise<void> {
    const listed = peers.slice(0, maxManagers).flatMap(({ peer }) => {
      return peer === undefined || peer.addr === '' ? [] : [{ nodeId: peer.nodeId, address: peer.addr }];
    });
    const same = JSON.stringify(listed) === JSON.stringify(this.#managers);
    if (listed.length === 0 || same) return;
    this.#managers = listed;
    await writeDurably(this.#path, JSON.stringify(listed)).catch((error: unknown) => {
      this.#logger.error({ error: errorText(error) }, 'could not store the list of managers');
    });
  }
}

async function read(path: string, logger: Logger): Promise<KnownManager[]> {
  try {
    const parsed: unknown = JSON.parse(await readFile(path, 'utf8'));
    return Array.isArray(parsed) ? parsed.filter(isKnownManager) : [];
  } catch (error) {
    const missing = hasCode(error, 'ENOENT');
    if (!missing) logger.warn({ path, error: errorText(error) }, 'could not read the stored list of managers');
    return [];
  }
}

function isKnownManager(value: unknown): value is KnownManager {
  if (typeof value !== 'object' || value === null) return false;
  const { nodeId, address } = value as Partial<KnownManager>;
  return typeof nodeId === 'string' && typeof address === 'string';
}
