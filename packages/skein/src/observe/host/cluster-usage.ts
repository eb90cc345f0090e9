/** The usage of all nodes. They are asked only when somebody wants to know. */
import { lackOf } from '../../base/host/disk-space.ts';
import { errorText, SkeinError } from '../../base/index.ts';
import type { NodeQueries, QueriedNode } from '../../swarm/rpc/types.ts';
import type { DiskUsage, HostUsage } from '../model/host.ts';
import type { NodeUsage, RatedDisk, TaskUsage, UsageReport } from './report.ts';

const question = 'usage';
/** Nodes that are asked at the same time. */
export const askedAtOnce = 50;
const timeouts = { nodeMs: 5_000, roundMs: 20_000 } as const;
/** Readers within this time share a report. */
const reuseMs = 2_000;

type OwnUsage = HostUsage & { readonly dataRoot: string; readonly tasks?: readonly TaskUsage[] };
type Member = Pick<NodeUsage, 'id' | 'hostname'>;

export interface ClusterUsageOptions {
  readonly queries: NodeQueries;
  /** Leaves out disks that do not answer. */
  readonly read: () => Promise<HostUsage>;
  readonly readTasks: (service: string) => Promise<readonly TaskUsage[]>;
  readonly dataRoot: string;
  /** This host. */
  readonly node: () => Member;
  /** All nodes of the swarm. Undefined on a worker. */
  readonly members: () => readonly Member[] | undefined;
}

export class ClusterUsage {
  readonly #options: ClusterUsageOptions;
  #round: Promise<UsageReport> | undefined;

  constructor(options: ClusterUsageOptions) {
    this.#options = options;
    options.queries.answer(question, async (service, { manager }) => {
      if (!manager) throw new SkeinError('PermissionDenied', 'only managers may ask for the usage of a host');
      return await this.own(typeof service === 'string' ? service : null);
    });
  }

  /** @param service whose tasks are measured, too. */
  async own(service: string | null = null): Promise<OwnUsage> {
    const { read, readTasks, dataRoot } = this.#options;
    return { ...(await read()), dataRoot, ...(service !== null && { tasks: await readTasks(service) }) };
  }

  report(): Promise<UsageReport> {
    this.#round ??= this.#askAll(this.#members(), null).finally(() => {
      setTimeout(() => {
        this.#round = undefined;
      }, reuseMs).unref();
    });
    return this.#round;
  }

  /** @param hostnames of the nodes with its tasks. No other node is asked. */
  ofService(service: string, hostnames: ReadonlySet<string>): Promise<UsageReport> {
    const members = this.#members().filter(({ hostname }) => hostnames.has(hostname));
    return this.#askAll(members, service);
  }

  #members(): readonly Member[] {
    return this.#options.members() ?? [this.#options.node()];
  }

  async #askAll(members: readonly Member[], service: string | null): Promise<UsageReport> {
    const { queries, node } = this.#options;
    const peers = new Map(queries.nodes().map((peer) => [peer.nodeId, peer]));
    const waiting = members.entries();
    const until = performance.now() + timeouts.roundMs;
    const nodes: NodeUsage[] = [];
    const work = async (): Promise<void> => {
      for (const [index, { id, hostname }] of waiting) {
        try {
          const usage = await (id === node().id ? this.own(service) : this.#ask(peers.get(id), service, until));
          nodes[index] = { id, hostname, usage: { ...usage, disks: usage.disks.map(rated) } };
        } catch (error) {
          nodes[index] = { id, hostname, problem: errorText(error) };
        }
      }
    };
    await Promise.all(Array.from({ length: askedAtOnce }, work));
    return { nodes };
  }

  async #ask(peer: QueriedNode | undefined, service: string | null, until: number): Promise<OwnUsage> {
    if (peer === undefined) throw new SkeinError('Unavailable', 'it runs dockerd, or gossip does not know it');
    if (!peer.alive) throw new SkeinError('Unavailable', 'it does not answer');
    if (performance.now() > until) throw new SkeinError('DeadlineExceeded', 'other nodes took too long to answer');
    const limit = AbortSignal.timeout(timeouts.nodeMs);
    return (await this.#options.queries.ask(peer.nodeId, question, service, limit)) as OwnUsage;
  }
}

function rated(disk: DiskUsage): RatedDisk {
  const level = (['full', 'low'] as const).find((each) => lackOf(disk, each));
  return { ...disk, ...(level && { level }) };
}
