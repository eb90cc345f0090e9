/** Asks the kernel which route the reply to a client takes in each namespace of this host. It sends no packet. */
import {
  type Address,
  familyOf,
  type Link,
  NetworkNamespace,
  Prefix,
  type RouteLookup,
  RouteSocket,
  readSysctl,
} from '@skein/netlink';
import { ignoring } from '../../base/index.ts';
import { isOurAlias, routeTowards } from '../../net/links/index.ts';
import type { ReplyStep, ReplyWay } from '../model/client-facts.ts';
import type { Door } from './doors.ts';

/** RT_TABLE_MAIN and RT_TABLE_LOCAL, linux/rtnetlink.h. */
const [mainTable, localTable] = [254, 255];
/** EINVAL and EACCES: the route's type is blackhole or prohibit. EXDEV: rp_filter. */
const refusals = ['ENETUNREACH', 'EHOSTUNREACH', 'EACCES', 'EINVAL', 'EXDEV'] as const;

export interface Request {
  readonly client: string;
  readonly port: number;
  readonly door: Door;
  /** The door's address to which the host has sent it. */
  readonly target: string;
  /** The host has given it its own address as the source. */
  readonly isMasqueraded: boolean;
  /** Index of the host's link by which it came. */
  readonly arrival?: number | undefined;
  /** Of its connection. An administrator's rules may choose the route by it. */
  readonly mark?: number | undefined;
  readonly isFiltered?: boolean;
  /** The request was not seen: a user has named the client as one outside. */
  readonly isAssumed?: boolean;
}

interface RoutingPlace {
  readonly route: RouteSocket;
  readonly links: ReadonlyMap<number, Link>;
  readonly addresses: readonly Address[];
}

type Step = { readonly step: ReplyStep; readonly fault?: ReplyWay['fault'] };

/** Reads each namespace once, so it serves one look. */
export class ReplyRoutes implements Disposable {
  readonly #sockets = new DisposableStack();
  readonly #namespace: NetworkNamespace;
  readonly #host: RoutingPlace;
  /** BOUNDED by the containers of this host. Undefined: the container is gone. */
  readonly #doors = new Map<Door, RoutingPlace | undefined>();
  /** BOUNDED by the host's links. */
  readonly #arrivals = new Map<string, ReplyWay['arrival']>();

  constructor(host: NetworkNamespace) {
    this.#namespace = host;
    this.#host = this.#read(host);
  }

  isOwn(address: string): boolean {
    return this.#host.addresses.some((each) => each.address === address);
  }

  /** @returns the link that has an address of the host. Requests for one on `lo` or a dummy link may come by any. */
  linkWith(address: string): number | undefined {
    const link = this.#host.links.get(this.#host.addresses.find((each) => each.address === address)?.index ?? 0);
    return link === undefined || link.loopback || link.kind === 'dummy' || isOurAlias(link.alias)
      ? undefined
      : link.index;
  }

  /** @returns whether rp_filter drops the request when the host forwards it. */
  isFiltered({ client, target, arrival = 0 }: Request): boolean {
    const link = this.#host.links.get(arrival);
    // A capture shows a frame at a port, and again at its bridge.
    if (link === undefined || isOurAlias(link.alias) || link.master !== undefined) return false;
    const isOn = (name: string) =>
      Number(ignoring(['ENOENT'], () => readSysctl(this.#namespace, `net/ipv4/conf/${name}/rp_filter`))) > 0;
    const asked = { source: client, inputIndex: arrival };
    return ['all', link.name].some(isOn) && !ignoring(refusals, () => this.#host.route.routes.get(target, asked));
  }

  /** @returns undefined if the container is gone. */
  follow(request: Request): ReplyWay | undefined {
    const { client, port, door, isFiltered } = request;
    const place = this.#open(door);
    if (place === undefined) return undefined;
    const { step, fault } = insideStep(place, request);
    const first = {
      step: { ...step, namespace: door.place === 'entrance' ? door.networkNamespace : undefined },
      fault,
    };
    const steps = first.fault ? [first] : [first, this.#hostStep(request)];
    const publisher = door.ports.get(port) ?? '';
    const way = { client, port, publisher, arrival: this.#arrivalOf(request), isFiltered };
    return { ...way, steps: steps.map(({ step }) => step), fault: steps.at(-1)?.fault };
  }

  [Symbol.dispose](): void {
    this.#sockets.dispose();
  }

  /** The reply still has the container's address when the host routes it, so rules for the host's own do not apply. */
  #hostStep(request: Request): Step {
    const { client, target: source, mark = 0 } = request;
    const { route, links } = this.#host;
    const inputIndex = routeTowards(route, source)?.index ?? 0;
    // The first lookup also fails if the host does not forward packets, which is another fault.
    const found =
      ignoring(refusals, () => route.routes.get(client, { source, inputIndex, mark })) ?? routeTowards(route, client);
    const link = links.get(found?.index ?? 0);
    if (found === undefined || link === undefined) return { step: { place: 'host', link: '' }, fault: 'no route' };
    const step = stepOf('host', this.#host, found, client);
    return { step: { ...step, network: step.subnet && link.name }, fault: this.#faultAt(link, step, request) };
  }

  #faultAt(link: Link, { subnet }: ReplyStep, { client, arrival, isFiltered, isAssumed }: Request): ReplyWay['fault'] {
    if (link.index === arrival || link.loopback) return undefined;
    const isNeighbour = () =>
      this.#host.route.neighbours.list({ index: link.index }).some(({ ip, mac }) => ip === client && mac !== undefined);
    if (subnet !== undefined && !isFiltered && !isAssumed && isNeighbour()) return undefined;
    const hasContainers = isOurAlias(link.alias) || link.name === 'docker0';
    if (arrival === undefined && !hasContainers) return undefined;
    return subnet !== undefined && link.kind === 'bridge' ? 'subnet' : 'other link';
  }

  #arrivalOf({ arrival, client }: Request): ReplyWay['arrival'] {
    const link = this.#host.links.get(arrival ?? 0)?.name;
    if (link === undefined) return undefined;
    const family = familyOf(client);
    const key = `${link} ${family}`;
    if (!this.#arrivals.has(key)) {
      const routes = this.#host.route.routes.list({ family });
      const router = routes.find(({ index, destination }) => index === arrival && destination.endsWith('/0'))?.gateway;
      this.#arrivals.set(key, { link, router });
    }
    return this.#arrivals.get(key);
  }

  #open(door: Door): RoutingPlace | undefined {
    const read = (): RoutingPlace => {
      using namespace = NetworkNamespace.open(door.networkNamespace);
      return this.#read(namespace);
    };
    if (!this.#doors.has(door)) this.#doors.set(door, ignoring(['ENOENT', 'EINVAL'], read));
    return this.#doors.get(door);
  }

  #read(namespace: NetworkNamespace): RoutingPlace {
    const route = this.#sockets.use(RouteSocket.open(namespace));
    const links = new Map(route.links.list().map((link) => [link.index, link]));
    return { route, links, addresses: route.addresses.list() };
  }
}

/** The reply has to return to the host by the interface that got the request. */
function insideStep(place: RoutingPlace, { client, door, target, isMasqueraded }: Request): Step {
  const { index: own = 0, prefixLength } = place.addresses.find(({ address }) => address === target) ?? {};
  // The host takes a client in the bridge's own subnet for a container there, and masquerades it (bridge-firewall.ts).
  const isInBridge = prefixLength !== undefined && Prefix.of(target, prefixLength).contains(client);
  if (isMasqueraded || isInBridge) return { step: { place: door.place, link: place.links.get(own)?.name ?? '' } };
  const found = ignoring(refusals, () => place.route.routes.get(client, { source: target }));
  if (found === undefined) return { step: { place: door.place, link: '' }, fault: 'no route' };
  const step = stepOf(door.place, place, found, client);
  const network = door.networks.get(step.link);
  if (step.subnet !== undefined && network !== undefined)
    return { step: { ...step, network: network.name, isOverlay: network.isOverlay }, fault: 'subnet' };
  return { step, fault: found.index === own ? undefined : 'other link' };
}

function stepOf(
  place: ReplyStep['place'],
  { links, addresses }: RoutingPlace,
  found: RouteLookup,
  client: string,
): ReplyStep {
  // A client with an address of the namespace itself is routed over `lo`.
  const index = addresses.find(({ address }) => address === client)?.index ?? found.index;
  const subnets = addresses
    .filter((each) => each.index === index)
    .map((each) => Prefix.of(each.address, each.prefixLength));
  const subnet = subnets.find((each) => each.family === found.family && each.contains(client));
  return {
    place,
    link: links.get(index)?.name ?? '',
    gateway: found.gateway,
    subnet: found.gateway === undefined ? subnet?.toString() : undefined,
    table: found.table === mainTable || found.table === localTable ? undefined : found.table,
  };
}
