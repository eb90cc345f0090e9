/** Puts both directions of each conversation together. Pure. */
import type { Party } from './endpoints.ts';
import type { CountedWay, Way } from './history.ts';
import type { Flow, FlowOptions, FlowState, Volume } from './types.ts';

/** Shares above which a flow is not healthy. */
const limits = { failed: 0.05, retransmitted: 0.02 } as const;
const maximumPorts = 4;
const maximumAddresses = 3;
const shortIdLength = 12;

/**
 * @param current IDs of the tasks that should run. Undefined on a worker, which does not know them.
 * @returns the flows, worst first.
 */
export function flowsOf(counted: readonly CountedWay[], options: FlowOptions, current?: readonly string[]): Flow[] {
  const nameOf = options.by === 'task' ? taskNames(counted, current) : ({ name }: Party) => name;
  const wanted = withoutRemoved(counted, options).filter(({ way }) => isWanted(way, options));
  const flows = flowsBy(wanted, (client, server) => [nameOf(client), nameOf(server)]);
  return flows.filter(({ state }) => !options.failed || state === 'failing' || state === 'degraded').sort(worstFirst);
}

/** @param namesOf the ways with the same names make a flow. An empty name is replaced by the address. */
export function flowsBy(
  counted: readonly CountedWay[],
  namesOf: (client: Party, server: Party) => readonly [string, string],
): Flow[] {
  const groups = new Map<string, Sum>();
  for (const each of counted) {
    const { way } = each;
    const ends = way.toServer ? ([way.source, way.destination] as const) : ([way.destination, way.source] as const);
    const [client = '', server = ''] = namesOf(...ends).map((name, index) => name || ends[index]?.address);
    const key = `${client}\n${server}`;
    const sum = groups.getOrInsertComputed(key, () => new Sum(client, server));
    sum.add(each);
  }
  return [...groups.values()].map((sum) => sum.flow());
}

/** `web.1` is the task that has the slot now. One that has ended is `web.1.x3k9…`, with the ID of `docker service ps`. */
function taskNames(counted: readonly CountedWay[], current: readonly string[] | undefined): (party: Party) => string {
  const parties = counted.flatMap(({ way }) => [way.source, way.destination]).filter(({ id }) => id !== undefined);
  const slots = [...Map.groupBy(parties, ({ task }) => task).values()];
  // Without a manager, a task keeps the short name unless two tasks share it.
  const short = new Set(
    current ?? slots.flatMap((all) => (all.every(({ id }) => id === all[0]?.id) ? (all[0]?.id ?? []) : [])),
  );
  return ({ task, id }) => (id === undefined || short.has(id) ? task : `${task}.${id.slice(0, shortIdLength)}`);
}

/** Only a task has an ID, which tells a removed service from a container. */
function withoutRemoved(counted: readonly CountedWay[], { existing }: FlowOptions): readonly CountedWay[] {
  if (existing === undefined) return counted;
  const tasks = counted.flatMap(({ way }) => [way.source, way.destination]).filter(({ id }) => id !== undefined);
  const removed = new Set(tasks.map(({ name }) => name)).difference(new Set(existing));
  return counted.filter(({ way }) => !removed.has(way.source.name) && !removed.has(way.destination.name));
}

function isWanted({ source, destination, network }: Way, { services, nodes, networks }: FlowOptions): boolean {
  const ends = [source, destination];
  return (
    (services.length === 0 || ends.some(({ name, task }) => services.includes(name) || services.includes(task))) &&
    (nodes.length === 0 || ends.some(({ node }) => nodes.includes(node))) &&
    (networks.length === 0 || networks.includes(network))
  );
}

class Sum {
  readonly #client: string;
  readonly #server: string;
  readonly #ports = new Set<string>();
  readonly #addresses = new Set<string>();
  readonly #networks = new Set<string>();
  readonly #nodes = { client: new Set<string>(), server: new Set<string>() };
  #toServer: Volume = { bytes: 0, packets: 0 };
  #toClient: Volume = { bytes: 0, packets: 0 };
  #connections = { attempts: 0, accepts: 0, refusals: 0, unanswered: 0, resets: 0 };
  #retransmits = 0;
  #errors = 0;
  #waits = 0;

  constructor(client: string, server: string) {
    this.#client = client;
    this.#server = server;
  }

  add({ way, counts }: CountedWay): void {
    const { source, destination, toServer, protocol, ports, network } = way;
    const volume = toServer ? this.#toServer : this.#toClient;
    const sum = { bytes: volume.bytes + counts.bytes, packets: volume.packets + counts.packets };
    if (toServer) this.#toServer = sum;
    else this.#toClient = sum;
    for (const port of ports) if (protocol !== 'other') this.#ports.add(`${port}/${protocol}`);
    this.#networks.add(network);
    const [client, server] = toServer ? [source, destination] : [destination, source];
    if (server.name !== '' && server.address !== undefined) this.#addresses.add(server.address);
    if (client.node !== '') this.#nodes.client.add(client.node);
    if (server.node !== '') this.#nodes.server.add(server.node);
    for (const name of ['attempts', 'accepts', 'refusals', 'unanswered', 'resets'] as const)
      this.#connections[name] += counts[name];
    this.#retransmits += counts.retransmits;
    this.#errors += counts.errors ?? 0;
    this.#waits += counts.waits ?? 0;
  }

  flow(): Flow {
    const { refusals, unanswered } = this.#connections;
    // A refusal is also an error at the client.
    const otherErrors = Math.max(0, this.#errors - refusals);
    const failed = refusals + unanswered + otherErrors;
    // Without an answer to ARP, a connection fails before its first packet is sent.
    const attempts = Math.max(this.#connections.attempts, failed);
    const packets = this.#toServer.packets + this.#toClient.packets;
    const failedShare = attempts === 0 ? null : failed / attempts;
    const retransmitShare = packets === 0 ? 0 : Math.min(1, this.#retransmits / packets);
    return {
      client: this.#client,
      server: this.#server,
      ports: [...this.#ports].slice(0, maximumPorts),
      ...(this.#addresses.size > 0 && { addresses: [...this.#addresses].slice(0, maximumAddresses) }),
      networks: [...this.#networks].sort(),
      clientNodes: [...this.#nodes.client].sort(),
      serverNodes: [...this.#nodes.server].sort(),
      toServer: this.#toServer,
      toClient: this.#toClient,
      connections: {
        ...this.#connections,
        attempts,
        ...(otherErrors > 0 && { otherErrors }),
        ...(this.#waits > 0 && { waits: this.#waits }),
      },
      retransmits: this.#retransmits,
      failedShare,
      retransmitShare,
      state: stateOf(failedShare ?? 0, retransmitShare, packets),
    };
  }
}

function stateOf(failedShare: number, retransmitShare: number, packets: number): FlowState {
  if (failedShare > limits.failed) return 'failing';
  if (retransmitShare > limits.retransmitted) return 'degraded';
  return packets === 0 ? 'idle' : 'healthy';
}

/** @param recent the flows of the last seconds. @returns the flows, with a mark on those whose failures have ended. */
export function withRecovery(flows: readonly Flow[], recent: readonly Flow[]): Flow[] {
  const keyOf = ({ client, server }: Flow): string => `${client} ${server}`;
  const working = new Set(
    recent.filter(({ failedShare, connections }) => failedShare === 0 && connections.accepts > 0).map(keyOf),
  );
  return flows.map((flow) =>
    flow.state === 'failing' && working.has(keyOf(flow)) ? { ...flow, recovered: true } : flow,
  );
}

/** @returns 0 for a healthy flow; more than 1 if connections fail. */
export const badnessOf = ({ state, failedShare, retransmitShare }: Flow): number =>
  state === 'failing' ? 1 + (failedShare ?? 0) : state === 'degraded' ? retransmitShare : 0;

function worstFirst(left: Flow, right: Flow): number {
  const bytes = ({ toServer, toClient }: Flow): number => toServer.bytes + toClient.bytes;
  return badnessOf(right) - badnessOf(left) || bytes(right) - bytes(left);
}
