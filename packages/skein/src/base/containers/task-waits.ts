/** Why a task waits, and the words for that in its status. Code decides by the type, and only people read the words. */

const nodes = (count: number): string => (count === 1 ? '1 node' : `${count} nodes`);

/** The nodes that one filter of the scheduler has rejected. */
export interface Refusal {
  readonly filter:
    | 'availability'
    | 'resources'
    | 'plugin'
    | 'constraints'
    | 'platform'
    | 'feature'
    | 'access'
    | 'host-port'
    | 'max-replicas'
    | 'address'
    | 'subnet'
    | 'fitness';
  readonly count: number;
  /** The setting that the nodes lack, or the name of an unfit node. */
  readonly subject?: string;
  readonly detail?: string;
}

/** A pending task waits for these. The rule that decides also writes the `detail`, with its remedy. */
type PendingKind =
  | 'no-address'
  /** Its service or network lacks something else. */
  | 'unallocated'
  /** After a restore, a node may still use its address. */
  | 'restore'
  /** The node of its data cannot take it. */
  | 'data-node'
  /** That node has room when another task has stopped. */
  | 'predecessor'
  /** A job or a reader can never get all of its data. */
  | 'data-elsewhere'
  | 'volume-moving'
  /** The user has to choose among copies, or a node has to tell about its copy after a restore. */
  | 'unclear-copy'
  /** A node's disk contradicts the store. */
  | 'disagreement'
  /** A node that may have its volumes does not answer. */
  | 'unheard'
  | 'missing-plugin'
  /** The last writer of its data is about to stop. */
  | 'last-writer'
  /** The last writer's node is down. */
  | 'lost-writer';

/** They stay in the status of a task that has got its node, while that reports no error. */
export const remarkKinds = ['fewer-nodes', 'new-volume'] as const;
/** A node adds these to dockerd's message: `preparing: pulling nginx: 3MB of 70MB`. `not-listening-yet` ends by itself. */
export const stepKinds = ['step', 'not-listening-yet', 'only-at-localhost'] as const;

/** `mount`: it does not answer. `late`: the task has not listened in time. `successor`: it runs until that can start. */
type PlacedKind = (typeof remarkKinds | typeof stepKinds)[number] | 'mount' | 'late' | 'successor';

export type PlainWait = { readonly kind: PendingKind | PlacedKind; readonly detail: string };

export type Wait =
  | PlainWait
  /** The filter that has rejected the most nodes comes first. */
  | { readonly kind: 'no-node'; readonly refusals: readonly Refusal[] }
  /** A slot of `service` writes to the task's data. */
  | { readonly kind: 'second-writer'; readonly service: string; readonly detail: string };

/** The words before a `detail`. */
export const openings: Partial<Record<Wait['kind'], string>> = {
  restore: 'the swarm was restored: ',
  'fewer-nodes': 'spread over fewer nodes: ',
  'new-volume': 'runs on a new volume: ',
  late: 'not ready: ',
  successor: 'waits for its successor: ',
};

export function wordsFor(wait: Wait): string {
  if (wait.kind !== 'no-node') return (openings[wait.kind] ?? '') + wait.detail;
  return wait.refusals.length > 0 ? `no suitable node (${wordsForRefusals(wait.refusals)})` : 'no suitable node';
}

/** swarmkit's words, where it has the filter (manager/scheduler/filter.go). @param isCounted false where the text names the nodes. */
export function wordsForRefusals(refusals: readonly Refusal[], isCounted = true): string {
  const wordsOf = ({ filter, count, subject, detail }: Refusal): string => {
    const on = isCounted ? ` on ${nodes(count)}` : '';
    return {
      availability: `${nodes(count)} not available for new tasks`,
      resources: `insufficient resources${on}`,
      plugin: `missing plugin${on}`,
      constraints: `scheduling constraints not satisfied${on}`,
      platform: `unsupported platform${on}`,
      feature: `${subject} is not available${on}: ${detail}`,
      access: `${subject} is not allowed${on}: ${detail}`,
      'host-port': `host-mode port already in use${on}`,
      'max-replicas': 'max replicas per node limit exceed',
      address: `no address left for the load balancer of ${nodes(count)}`,
      subnet: `a network has grown since ${nodes(count)} joined it`,
      fitness:
        count === 1
          ? `${subject} cannot start tasks: ${detail}`
          : `${count} nodes cannot start tasks, such as ${subject}: ${detail}`,
    }[filter];
  };
  return refusals.map(wordsOf).join('; ');
}

export const isRefusedBy = (wait: Wait | undefined, filter: Refusal['filter']): boolean =>
  wait?.kind === 'no-node' && wait.refusals.some((refusal) => refusal.filter === filter);

/** @returns the first wait of these kinds. */
export const waitAmong = (waits: readonly Wait[], ...kinds: readonly PlainWait['kind'][]): PlainWait | undefined =>
  waits.find((wait): wait is PlainWait => kinds.some((kind) => kind === wait.kind));
