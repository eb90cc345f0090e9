import { connect, type Socket } from 'node:net';
import { duplexPair } from 'node:stream';
import { GOSSIP_PORT } from '@skein/gossip';
import { type Logger, SkeinError } from '../../base/index.ts';
import type { PeerInfo } from '../../net/cluster/index.ts';
import type { NodeIdentity } from '../../swarm/identity/index.ts';
import { queriedNodes } from './announcement.ts';
import { Channel } from './channel.ts';
import { askNode, openChannel } from './client.ts';
import { QueryServer } from './server.ts';
import type {
  Caller,
  ChannelHandler,
  JsonValue,
  NodeChannels,
  NodeQueries,
  QueriedNode,
  QuestionHandler,
} from './types.ts';

/** This host's place in a swarm. */
export interface QueriedCluster {
  readonly identity: Pick<NodeIdentity, 'nodeId' | 'credentials' | 'onChange'>;
  /** The other nodes in gossip. */
  peers(): readonly PeerInfo[];
  /** All nodes of the swarm. Undefined on a worker. */
  members(): readonly { readonly id: string; readonly address: string }[] | undefined;
  /** Whether a node is a manager, as far as this host knows. */
  isManager(nodeId: string): boolean;
  /** Connects to the gossip port of a node. By default from this process's network namespace. */
  readonly dial?: (address: string) => Socket;
}

/** Questions between the nodes of a swarm. Outside of a swarm, this host can only ask itself. */
export class Queries implements NodeQueries, NodeChannels, Disposable {
  readonly #logger: Logger;
  readonly #port: number;
  /** BOUNDED by the questions that this version knows. */
  readonly #handlers = new Map<string, QuestionHandler>();
  /** BOUNDED by the channels that this version knows. */
  readonly #channels = new Map<string, ChannelHandler>();
  /** Node ID → the host that relayed the last question to it. BOUNDED by the nodes in gossip. */
  readonly #relays = new Map<string, string>();
  #cluster: QueriedCluster | undefined;
  #server: QueryServer | undefined;

  /** @param port of the gossip on every node. */
  constructor(logger: Logger, port = GOSSIP_PORT) {
    this.#logger = logger;
    this.#port = port;
  }

  answer(name: string, handler: QuestionHandler): void {
    this.#handlers.set(name, handler);
  }

  async ask(nodeId: string, name: string, request: JsonValue, signal: AbortSignal): Promise<JsonValue> {
    const cluster = this.#cluster;
    const own = cluster?.identity.nodeId ?? '';
    if (nodeId === own) return this.#reply(name, request, itself(own), signal);
    const nodes = this.nodes();
    const node = nodes.find((each) => each.nodeId === nodeId);
    if (cluster === undefined || node === undefined)
      throw new SkeinError('Unimplemented', `node ${nodeId} does not answer questions, or gossip does not know it`);
    // Nobody reaches a node that gossip considers dead.
    const relays = nodes.filter((each) => node.alive && each !== node && each.alive && each.answers);
    const asker = { port: this.#port, credentials: cluster.identity.credentials, relays, dial: this.#dialer(cluster) };
    const { value, relay } = await askNode(node, asker, { name, request }, signal);
    if (relay === undefined) this.#relays.delete(nodeId);
    else this.#relays.set(nodeId, relay);
    return value;
  }

  serve(name: string, handler: ChannelHandler): void {
    this.#channels.set(name, handler);
  }

  async open(nodeId: string, name: string, request: JsonValue, signal: AbortSignal): Promise<Channel> {
    const cluster = this.#cluster;
    if (nodeId === (cluster?.identity.nodeId ?? '')) return this.#openOwn(nodeId, name, request).closeOn(signal);
    const node = this.nodes().find((each) => each.nodeId === nodeId);
    if (cluster === undefined || node === undefined)
      throw new SkeinError('Unavailable', `gossip does not know node ${nodeId}: check that port ${this.#port} is open`);
    const asker = {
      port: this.#port,
      credentials: cluster.identity.credentials,
      relays: [],
      dial: this.#dialer(cluster),
    };
    return await openChannel(node, asker, { name, request }, signal);
  }

  /** @returns the host that relayed the last question to a node. Undefined if the node was asked directly. */
  relayOf(nodeId: string): string | undefined {
    return this.#relays.get(nodeId);
  }

  nodes(): readonly QueriedNode[] {
    const nodes = queriedNodes(this.#cluster?.peers() ?? [], this.#port);
    // Gossip remembers dead nodes for a day, even if they were removed from the swarm.
    const members = nodes.every(({ alive }) => alive) ? undefined : this.#cluster?.members();
    if (members === undefined) return nodes;
    return nodes.filter(
      ({ alive, nodeId, address }) => alive || members.some((each) => each.id === nodeId || each.address === address),
    );
  }

  /** Answers the nodes of this cluster from now on. Undefined ends that. */
  join(cluster: QueriedCluster | undefined): void {
    this.#server?.[Symbol.dispose]();
    this.#cluster = cluster;
    this.#relays.clear();
    this.#server =
      cluster &&
      new QueryServer({
        identity: cluster.identity,
        nodes: () => this.nodes(),
        isManager: (nodeId) => cluster.isManager(nodeId),
        dial: this.#dialer(cluster),
        reply: ({ name, request }, caller, signal) => this.#reply(name, request, caller, signal),
        converse: ({ name, request }, caller, channel) => this.#converse(name, request, caller, channel),
        logger: this.#logger,
      });
  }

  /** Takes a TLS connection from the gossip port. */
  accept(socket: Socket): void {
    if (this.#server === undefined) socket.destroy();
    else this.#server.accept(socket);
  }

  [Symbol.dispose](): void {
    this.join(undefined);
  }

  #dialer({ dial }: QueriedCluster): (address: string) => Socket {
    return dial ?? ((host) => connect({ host, port: this.#port }));
  }

  #openOwn(nodeId: string, name: string, request: JsonValue): Channel {
    const [near, far] = duplexPair();
    near.once('close', () => far.destroy());
    far.once('close', () => near.destroy());
    const served = new Channel(far);
    void served.serve(() => this.#converse(name, request, itself(nodeId), served));
    return new Channel(near);
  }

  async #converse(name: string, request: JsonValue, caller: Caller, channel: Channel): Promise<void> {
    const handler = this.#channels.get(name);
    if (handler === undefined) throw new SkeinError('Unimplemented', `unknown channel: ${name}`);
    await handler(request, caller, channel);
  }

  async #reply(name: string, request: JsonValue, caller: Caller, signal: AbortSignal): Promise<JsonValue> {
    signal.throwIfAborted();
    const handler = this.#handlers.get(name);
    if (handler === undefined) throw new SkeinError('Unimplemented', `unknown question: ${name}`);
    return handler(request, caller, signal);
  }
}

const itself = (nodeId: string): Caller => ({ nodeId, manager: true, mayAskAbout: () => true });
