/**
 * Finds the clients of this host's published ports that get no reply because of its routes. Handshakes that stay half open
 * are no fault by themselves: scanners and floods leave many. It sends nothing to any client.
 */
import { familyOf, type NetworkNamespace, Prefix } from '@skein/netlink';
import type { FailingClient, ReplyWay } from '../model/client-facts.ts';
import { type Door, type DoorSources, doorsOf } from './doors.ts';
import { FilteredRequests, type Syn } from './filtered-requests.ts';
import { type Attempts, completedHandshakes, halfOpenHandshakes } from './handshakes.ts';
import { ReplyRoutes, type Request } from './reply-routes.ts';

/** A flood with random sources uses each address once. */
const fewestAttempts = 2;
const most = { followed: 500, reported: 32 } as const;

export class OutsideClients {
  readonly #host: NetworkNamespace;
  readonly #sources: DoorSources;
  readonly #filtered: FilteredRequests;

  constructor(sources: DoorSources & { readonly host: NetworkNamespace }) {
    this.#host = sources.host;
    this.#sources = sources;
    this.#filtered = new FilteredRequests(sources.host);
  }

  /** @returns those with the most attempts first. */
  async failing(doors: readonly Door[] = doorsOf(this.#sources)): Promise<FailingClient[]> {
    if (doors.length === 0) return [];
    using routes = new ReplyRoutes(this.#host);
    const scene = { host: this.#host, doors, routes };
    const filtered = await this.#filteredAttempts(doors, routes);
    const containers = this.#sources.network.usedAddresses();
    const halfOpen = halfOpenHandshakes(scene).filter(({ client }) => !containers.has(client));
    const failing = mostActive([...filtered, ...halfOpen].filter((each) => each.attempts >= fewestAttempts)).flatMap(
      (request) => failureOf(request, routes.follow(request)) ?? [],
    );
    if (failing.length === 0) return [];
    const working = mostActive(completedHandshakes(scene)).flatMap((request) => routes.follow(request) ?? []);
    return failing
      .filter((way) => way.isFiltered || !working.some((other) => disproves(other, way)))
      .slice(0, most.reported);
  }

  /** @returns the way that a reply to this client would take, or undefined if the port is not published here. */
  wayTo(client: string, port: number): ReplyWay | undefined {
    const request = requestOf(doorsOf(this.#sources), client, port);
    using routes = new ReplyRoutes(this.#host);
    return request && routes.follow({ ...request, isAssumed: true });
  }

  async #filteredAttempts(doors: readonly Door[], routes: ReplyRoutes): Promise<Attempts[]> {
    if (doors.every(({ ports }) => ports.size === 0)) return [];
    const requestAt = ({ client, port, arrival, destination }: Syn): Request | undefined => {
      const request = routes.isOwn(destination) ? requestOf(doors, client, port) : undefined;
      return request && { ...request, arrival, isFiltered: true };
    };
    const syns = await this.#filtered.read((syn) => {
      const request = requestAt(syn);
      return request !== undefined && routes.isFiltered(request);
    });
    return syns.flatMap((syn) => {
      const request = requestAt(syn);
      return request ? { ...request, attempts: syn.attempts, isAnswered: false } : [];
    });
  }
}

const mostActive = (all: readonly Attempts[]): Attempts[] =>
  all.toSorted((a, b) => b.attempts - a.attempts).slice(0, most.followed);

function requestOf(doors: readonly Door[], client: string, port: number): Request | undefined {
  const door = doors.find(({ ports }) => ports.has(port));
  const target = door?.addresses.find((address) => familyOf(address) === familyOf(client));
  if (door === undefined || target === undefined) return undefined;
  const hidden = door.masqueraded === undefined ? undefined : Prefix.parse(door.masqueraded);
  return { client, port, door, target, isMasqueraded: hidden?.family === familyOf(client) && hidden.contains(client) };
}

/** The host's route is not the cause if no reply has come that far. */
function failureOf({ attempts, isAnswered }: Attempts, way: ReplyWay | undefined): FailingClient | undefined {
  if (way?.fault === undefined) return undefined;
  return isAnswered || way.isFiltered || way.steps.at(-1)?.place !== 'host' ? { ...way, attempts } : undefined;
}

/** Replies may well arrive by another link than the requests. Another client on the same two links proves that they do. */
function disproves(working: ReplyWay, failing: ReplyWay): boolean {
  if (working.client === failing.client && working.port === failing.port)
    return working.arrival?.link === failing.arrival?.link;
  const linksOf = ({ fault, arrival, steps }: ReplyWay) =>
    [fault, arrival?.link, ...steps.map(({ link }) => link)].join();
  return failing.fault === 'other link' && linksOf(working) === linksOf(failing);
}
