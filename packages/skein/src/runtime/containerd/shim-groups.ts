/**
 * Decides which containers share a shim. containerd's runc shim accepts all containers whose specifications name the same
 * group (containerd 1.6, runtime/v2/runc).
 *
 * The shim has one lock, which it holds while it creates a container, and it exits with its last container. So a group
 * creates one container at a time, no start waits behind a creation that hangs, and no container joins a group that may be
 * ending.
 */
import { newHexId } from '../../base/index.ts';

/** The annotation that the shim groups by (runtime/v2/runc/manager/manager_linux.go: groupLabels). */
export const groupAnnotation = 'io.containerd.runc.v2.group';

/** Containers that can die together with one shim. */
const maximumMembers = 10;
/** Number of groups with free places that may create containers at once. Further starts wait. */
const fillingGroups = 4;
/**
 * After this time a creation may be hanging: starts no longer wait for it, and its group accepts nobody until it returns.
 */
export const slowMs = 5_000;

/** The shim for a container. */
export interface Shim {
  /** Never reused: an exiting shim removes the socket that is named after its group. */
  readonly group: string;
  /** The container that the shim was started for. The shim's command line names it. */
  readonly leader: string;
}

interface Group extends Shim {
  /** Containers that exist and are not being removed. The shim lives at least as long as one of them. */
  readonly members: Set<string>;
  /** The creation in progress. Resolves when it has finished or is slow. */
  creation: PromiseWithResolvers<void> | undefined;
  slow: boolean;
}

interface Waiting {
  readonly id: string;
  readonly enter: (group: Group) => void;
}

/** A shim for one container alone. */
export function ownShim(id: string): Shim {
  return { group: id, leader: id };
}

/** The groups of this daemon. Groups of an earlier daemon get no new members, and end with their last one. */
export class ShimGroups {
  /** Groups that accept members. */
  readonly #groups = new Set<Group>();
  readonly #groupOf = new Map<string, Group>();
  readonly #died: (shim: Shim) => Promise<void>;
  /** In order of arrival. */
  #waiting: Waiting[] = [];

  /** @param died cleans up after a shim that was killed. */
  constructor(died: (shim: Shim) => Promise<void>) {
    this.#died = died;
  }

  /**
   * Creates a container in a shim that has a free place and no other creation in progress.
   * @throws the error of `create`, or the signal's reason if it aborts first.
   */
  async join<T>(id: string, create: (shim: Shim) => Promise<T>, signal: AbortSignal): Promise<T> {
    const group = await this.#enter(id, signal);
    const timer = setTimeout(() => {
      group.slow = true;
      group.creation?.resolve();
      this.#admit();
    }, slowMs);
    try {
      const result = await create(group);
      group.members.add(id);
      this.#groupOf.set(id, group);
      return result;
    } finally {
      clearTimeout(timer);
      group.creation?.resolve();
      group.creation = undefined;
      group.slow = false;
      if (group.members.size === 0) this.#groups.delete(group);
      this.#admit();
    }
  }

  /**
   * Removes a container from its shim. A shim exits with its last container, so its group then accepts no others.
   * @param remove resolves to false if the container does not exist, because its shim may have died.
   */
  async leave(id: string, remove: () => Promise<boolean>): Promise<void> {
    const group = this.#groupOf.get(id);
    if (!group) {
      await remove();
      return;
    }
    this.#groupOf.delete(id);
    group.members.delete(id);
    const isLast = await this.#mayEnd(group);
    if (!(await remove()) && isLast) await this.#died(group);
  }

  /** Further containers get new shims. The running shims may belong to another version of containerd. */
  renew(): void {
    this.#groups.clear();
  }

  /** Waits for a creation in progress: removing the last member would end the shim under the new container. */
  async #mayEnd(group: Group): Promise<boolean> {
    if (group.members.size === 0) await group.creation?.promise;
    if (group.members.size > 0 || group.creation) return false;
    this.#groups.delete(group);
    return true;
  }

  async #enter(id: string, signal: AbortSignal): Promise<Group> {
    signal.throwIfAborted();
    const { promise, resolve, reject } = Promise.withResolvers<Group>();
    const waiting: Waiting = { id, enter: resolve };
    const leaveQueue = (): void => {
      this.#waiting = this.#waiting.filter((each) => each !== waiting);
      reject(signal.reason);
    };
    signal.addEventListener('abort', leaveQueue, { once: true });
    this.#waiting.push(waiting);
    this.#admit();
    try {
      return await promise;
    } finally {
      signal.removeEventListener('abort', leaveQueue);
    }
  }

  #admit(): void {
    for (let first = this.#waiting[0]; first; first = this.#waiting[0]) {
      const group = this.#choose(first.id);
      if (!group) return;
      group.creation = Promise.withResolvers();
      this.#waiting.shift();
      first.enter(group);
    }
  }

  /** Picks the fullest group with a free place, or starts a new one unless enough are being filled. */
  #choose(id: string): Group | undefined {
    const roomy = [...this.#groups].filter(({ members, slow }) => members.size < maximumMembers && !slow);
    const [fullest] = roomy.filter(({ creation }) => !creation).sort((a, b) => b.members.size - a.members.size);
    if (fullest) return fullest;
    if (roomy.length >= fillingGroups) return undefined;
    const group: Group = {
      group: `${id}-${newHexId().slice(0, 8)}`,
      leader: id,
      members: new Set(),
      creation: undefined,
      slow: false,
    };
    this.#groups.add(group);
    return group;
  }
}
