/** Finds the nodes that this host cannot reach on a new data path. */
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import type { NetworkDB } from '@skein/gossip';
import { dialTcpIn } from '@skein/netlink';
import type { DataPathEnd } from '../../base/swarmkit/gen/objects_pb.js';
import type { OverlayDriver, PathProbe } from '../overlay/types.ts';
import type { DataPathPlan, Path } from './data-path.ts';
import { gossipPort } from './gossip.ts';

/** Nodes begin at different times, and WireGuard repeats a lost handshake after 5 s. */
const patienceMs = 20_000;
const roundMs = 200;
const [connectMs, pingMs] = [2_000, 4_000];
/** The patience is counted in such steps. In a longer one, this daemon has stood still. */
const countMs = { least: 1_000, most: 5_000 } as const;
/** Each one exchanges the whole list of members. */
const mostJoins = 8;

/** By node: the kind of packets that gets lost on the way there, such as `UDP 7946`. */
type Lost = Map<DataPathEnd, string>;

export interface ProofOptions {
  readonly nodeId: string;
  readonly plan: DataPathPlan;
  readonly path: Path;
  readonly overlay: OverlayDriver;
  /** On the new path. It is the present one if the gossip stays where it is. */
  readonly gossip: NetworkDB | undefined;
  readonly presentGossip: NetworkDB | undefined;
}

/** It answers the probes of the other nodes until it is disposed of, because they may be slower. */
export class DataPathProof implements Disposable {
  readonly #options: ProofOptions;
  readonly #probes: { readonly probe: PathProbe; readonly carrier: string }[] = [];
  readonly #stop = new AbortController();

  private constructor(options: ProofOptions) {
    this.#options = options;
  }

  /** @throws SkeinError FailedPrecondition if this host cannot have the path. */
  static async open(options: ProofOptions): Promise<DataPathProof> {
    const { plan, path, overlay } = options;
    const { ends = [], probeMtu = 0, probesEsp = false } = plan.change ?? {};
    using opened = new DisposableStack();
    const proof = opened.use(new DataPathProof(options));
    const vteps = ends.map((end) => plan.vtepOf(end, path));
    for (const encrypted of probesEsp ? [false, true] : [false]) {
      const probe = await overlay.openProbe({ end: plan.endOn(path), vteps, mtu: probeMtu || undefined, encrypted });
      proof.#probes.push({ probe, carrier: encrypted ? 'ESP (IP protocol 50)' : `UDP ${path.port}` });
    }
    opened.move();
    return proof;
  }

  /** @returns node ID → what does not pass between that node and this one. Rejects if it is disposed of earlier. */
  async run(): Promise<Record<string, string>> {
    const probed = await this.#probe();
    const lost = probed.size > 0 ? probed : await this.#meet();
    return Object.fromEntries(lost.entries().map(([{ nodeId }, carrier]) => [nodeId, carrier]));
  }

  [Symbol.dispose](): void {
    this.#stop.abort();
    using probes = new DisposableStack();
    for (const { probe } of this.#probes.splice(0)) probes.use(probe);
  }

  #probe(): Promise<Lost> {
    const ends = this.#options.plan.change?.ends ?? [];
    return this.#repeat(async () => {
      for (const { probe } of this.#probes) probe.send();
      await sleep(roundMs, undefined, { signal: this.#stop.signal });
      const lost: Lost = new Map();
      for (const [index, end] of ends.entries()) {
        const { probe, carrier } = this.#probes.find((each) => each.probe.answered(index) !== 'all') ?? {};
        if (probe) lost.set(end, probe.answered(index) === 'small' ? `${carrier} in large packets` : `${carrier}`);
      }
      return lost;
    });
  }

  /** Joins the other nodes in the new gossip, and tries both of its protocols with each. */
  async #meet(): Promise<Lost> {
    const { nodeId: own, plan, path, gossip, presentGossip } = this.#options;
    if (gossip === undefined || gossip === presentGossip) return new Map();
    let missing = (plan.change?.ends ?? []).filter(({ nodeId }) => nodeId !== own);
    let isJoining = false;
    return await this.#repeat(async () => {
      const [lost, strangers]: [Lost, string[]] = [new Map(), []];
      const check = async (end: DataPathEnd): Promise<void> => {
        const [address, connects] = [this.#addressOf(end, path), await this.#accepts(end, path)];
        if (connects && (await gossip.answersPing(address, pingMs)) && (await gossip.isUdpOpen(address, pingMs)))
          return;
        lost.set(end, `${connects ? 'UDP' : 'TCP'} ${gossipPort}`);
        if (connects) strangers.push(address);
      };
      await Promise.all(missing.map(check));
      this.#stop.signal.throwIfAborted();
      if (strangers.length > 0 && !isJoining) {
        isJoining = true;
        void gossip.bootstrap(strangers.slice(0, mostJoins)).finally(() => {
          isJoining = false;
        });
      }
      missing = [...lost.keys()];
      if (lost.size > 0) await sleep(roundMs, undefined, { signal: this.#stop.signal });
      return lost;
    });
  }

  /**
   * Repeats a round until it loses nothing, or the patience is over. Daemons give the answers, so the time in which one of them
   * stands still says nothing about firewalls, and does not count. The leader limits that time.
   */
  async #repeat(round: () => Promise<Lost>): Promise<Lost> {
    for (let [leftMs, countedAt] = [patienceMs, performance.now()]; ;) {
      const lost = await round();
      if (lost.size === 0 || leftMs <= 0) return lost;
      if (performance.now() - countedAt < countMs.least) continue;
      const stalls = await Promise.all(lost.keys().map((end) => this.#isStalled(end)));
      if (!stalls.includes(true)) leftMs -= Math.min(performance.now() - countedAt, countMs.most);
      countedAt = performance.now();
    }
  }

  /** On the present path, the node's kernel accepts a connection, and its daemon does not answer. */
  async #isStalled(end: DataPathEnd): Promise<boolean> {
    const { plan, presentGossip } = this.#options;
    const address = this.#addressOf(end, plan.paths.gossip);
    if (presentGossip === undefined || address === '') return false;
    const [connects, answers] = await Promise.all([
      this.#accepts(end, plan.paths.gossip),
      presentGossip.answersStream(address),
    ]);
    return connects && !answers;
  }

  #addressOf(end: DataPathEnd, path: Path): string {
    return path.wireguard ? this.#options.plan.vtepOf(end, path) : end.advertiseAddr;
  }

  #accepts(end: DataPathEnd, path: Path): Promise<boolean> {
    const { plan, overlay } = this.#options;
    const underlay = overlay.underlayOf(plan.endOn(path));
    const socket = dialTcpIn(underlay, { address: this.#addressOf(end, path), port: gossipPort });
    const signal = AbortSignal.any([this.#stop.signal, AbortSignal.timeout(connectMs)]);
    return once(socket, 'connect', { signal })
      .then(
        () => true,
        () => false,
      )
      .finally(() => socket.destroy());
  }
}
