import { type NetworkDB, parseAddress } from '@skein/gossip';
import type { ClusterKey } from './cluster-keys.ts';
import type { Path } from './data-path.ts';
import { gossipKeys, gossipPort } from './gossip.ts';

/** One host that answers is enough to join the gossip. */
const maxPeerHosts = 16;

/** This host's running gossip. There is a second one while the gossip moves to another path. */
export class Gossips {
  #current: NetworkDB | undefined;
  #next = Promise.withResolvers<NetworkDB>();
  /** By `nameOf`. */
  readonly #running = new Map<string, NetworkDB>();
  /** BOUNDED by the one manager of this host. */
  readonly #lossListeners = new Set<() => void>();

  /** The one that has this host's records. */
  get current(): NetworkDB | undefined {
    return this.#current;
  }

  set current(gossip: NetworkDB) {
    this.#current = gossip;
    this.#next.resolve(gossip);
    this.#next = Promise.withResolvers();
  }

  /** @returns the current gossip, as soon as there is one. After the last one, it never resolves. */
  async whenCurrent(): Promise<NetworkDB> {
    return this.#current ?? (await this.#next.promise);
  }

  on(path: Path): NetworkDB | undefined {
    return this.#running.get(nameOf(path));
  }

  /** Closes `gossip` if it does not start. */
  async start(path: Path, gossip: NetworkDB): Promise<NetworkDB> {
    await using starting = new AsyncDisposableStack();
    starting.use(gossip).onPeerLost(() => {
      for (const listener of this.#lossListeners) listener();
    });
    await gossip.start();
    starting.move();
    this.#running.set(nameOf(path), gossip);
    return gossip;
  }

  setKeys(keys: readonly ClusterKey[]): void {
    const { keys: all, primary } = gossipKeys(keys);
    for (const gossip of this.#running.values()) gossip.setKeys(all, primary);
  }

  /** @returns hosts through which a restarted daemon can join. Living ones come first, and failed ones may return. */
  peerHosts(): string[] {
    const peers = this.current?.peers() ?? [];
    const hostsIn = (...states: string[]): string[] =>
      peers
        .flatMap(({ address, state }) => (states.includes(state) ? parseAddress(address, gossipPort).host : []))
        .sort();
    return [...new Set([...hostsIn('alive', 'suspect'), ...hostsIn('failed')])].slice(0, maxPeerHosts).sort();
  }

  /** @returns a function that ends the calls. */
  onLost(listener: () => void): () => void {
    this.#lossListeners.add(listener);
    return () => void this.#lossListeners.delete(listener);
  }

  async closeAllBut(paths: readonly Path[]): Promise<void> {
    const needed = new Set(paths.map(nameOf));
    for (const [name, gossip] of this.#running) {
      if (needed.has(name)) continue;
      this.#running.delete(name);
      await gossip[Symbol.asyncDispose]();
    }
  }

  /** Forgets all gossips. The caller closes them. */
  take(): AsyncDisposableStack {
    const taken = new AsyncDisposableStack();
    for (const gossip of this.#running.values()) taken.use(gossip);
    this.#running.clear();
    this.#current = undefined;
    return taken;
  }
}

/** Outside of WireGuard, the gossip has a port of its own, and so does not depend on the path's. */
const nameOf = ({ wireguard, port }: Path): string => (wireguard ? `wireguard ${port}` : 'host');
