/** Finds the nodes that this host cannot reach on a new data path. */
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import type { NetworkDB } from '@skein/gossip';
import { dialTcpIn, type NetworkNamespace } from '@skein/netlink';
import type { OverlayDriver, PathProbe } from '../overlay/types.ts';
import type { DataPathPlan, Path } from './data-path.ts';
import { gossipPort } from './gossip.ts';

/** Nodes begin at different times, and WireGuard repeats a lost handshake after 5 s. */
const patienceMs = 20_000;
const roundMs = 200;
const gossipRoundMs = 2_000;
/** Each one exchanges the whole list of members. */
const mostJoins = 8;

export interface ProofOptions {
  readonly nodeId: string;
  readonly plan: DataPathPlan;
  readonly path: Path;
  readonly overlay: OverlayDriver;
  /** On the new path. Undefined if the gossip stays where it is. */
  readonly gossip: NetworkDB | undefined;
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
    const lost = await this.#probe();
    return lost.size > 0 ? Object.fromEntries(lost) : Object.fromEntries(await this.#meet());
  }

  [Symbol.dispose](): void {
    this.#stop.abort();
    using probes = new DisposableStack();
    for (const { probe } of this.#probes.splice(0)) probes.use(probe);
  }

  async #probe(): Promise<Map<string, string>> {
    const ends = this.#options.plan.change?.ends ?? [];
    for (const deadline = performance.now() + patienceMs; ;) {
      for (const { probe } of this.#probes) probe.send();
      await sleep(roundMs, undefined, { signal: this.#stop.signal });
      const lost = new Map<string, string>();
      for (const [index, { nodeId }] of ends.entries()) {
        const { probe, carrier } = this.#probes.find((each) => each.probe.answered(index) !== 'all') ?? {};
        if (probe) lost.set(nodeId, probe.answered(index) === 'small' ? `${carrier} in large packets` : `${carrier}`);
      }
      if (lost.size === 0 || performance.now() > deadline) return lost;
    }
  }

  /** Joins the other nodes in the new gossip, and tries both of its protocols with each. */
  async #meet(): Promise<Map<string, string>> {
    const { nodeId: own, plan, path, overlay, gossip } = this.#options;
    const lost = new Map<string, string>();
    if (gossip === undefined) return lost;
    const underlay = overlay.underlayOf(plan.endOn(path));
    const others = (plan.change?.ends ?? []).filter(({ nodeId }) => nodeId !== own);
    const missing = new Map(
      others.map((end) => [end.nodeId, path.wireguard ? plan.vtepOf(end, path) : end.advertiseAddr]),
    );
    let isJoining = false;
    const { signal } = this.#stop;
    for (const deadline = performance.now() + patienceMs; missing.size > 0 && performance.now() < deadline;) {
      const strangers: string[] = [];
      const check = async ([nodeId, address]: [string, string]): Promise<void> => {
        const connects = await accepts(underlay, address, signal);
        if (connects && (await gossip.answersPing(address)) && (await gossip.isUdpOpen(address)))
          missing.delete(nodeId);
        else lost.set(nodeId, `${connects ? 'UDP' : 'TCP'} ${gossipPort}`);
        if (connects && missing.has(nodeId)) strangers.push(address);
      };
      await Promise.all([...missing].map(check));
      signal.throwIfAborted();
      if (strangers.length > 0 && !isJoining) {
        isJoining = true;
        void gossip.bootstrap(strangers.slice(0, mostJoins)).finally(() => {
          isJoining = false;
        });
      }
      if (missing.size > 0) await sleep(roundMs, undefined, { signal });
    }
    return new Map([...lost].filter(([nodeId]) => missing.has(nodeId)));
  }
}

function accepts(underlay: NetworkNamespace, address: string, stop: AbortSignal): Promise<boolean> {
  const socket = dialTcpIn(underlay, { address, port: gossipPort });
  const signal = AbortSignal.any([stop, AbortSignal.timeout(gossipRoundMs)]);
  return once(socket, 'connect', { signal })
    .then(
      () => true,
      () => false,
    )
    .finally(() => socket.destroy());
}
