/** Computes the content of a network's maps from its rules and its members. Pure. */
import { accessOf, type Member, type RuleSet } from '../../../base/policy/index.ts';
import {
  addressKey,
  type EncodedAccess,
  type Entries,
  encodeAccess,
  identityOf,
  indexKey,
  memberText,
  memberValue,
  nameValue,
  pairKey,
  portValue,
} from './entries.ts';
import type { GuardedPeer, GuardedPort } from './types.ts';

/** Entries refer only to maps that come earlier. So they are added in this order, and removed in the opposite one. */
export const plannedMaps = ['names', 'pages', 'pairs', 'members', 'ports'] as const;
export type PlannedEntries = Record<(typeof plannedMaps)[number], Entries>;

export interface Plan {
  readonly entries: PlannedEntries;
  /** By identity. */
  readonly names: ReadonlyMap<string, Member>;
}

/** A client without a name or a stack. Only the entry `/*` matches it, so its access is the default for all others. */
const stranger: Member = { name: '', stack: '', standalone: true };

/** A member, and what it accepts. */
interface Server {
  readonly member: Member;
  readonly identity: string;
  readonly name: string | undefined;
  readonly others: EncodedAccess;
  /** Clients whose access was computed. Undefined = the same as `others`. */
  readonly clients: WeakMap<Server, EncodedAccess | undefined>;
}

/** Plans for one set of rules. It remembers decisions, because members change much more often than rules. */
export class Planner {
  readonly rules: RuleSet;
  readonly #networkId: string;
  /** By `memberText`. BOUNDED by the members of the last plan. */
  #servers = new Map<string, Server>();
  /** Most pairs have the same access. BOUNDED by the rules. */
  readonly #encoded = new Map<string, EncodedAccess>();

  constructor(rules: RuleSet, networkId: string) {
    this.rules = rules;
    this.#networkId = networkId;
  }

  /** If an address is listed twice, a port wins over a peer, and a later peer over an earlier one. */
  plan(ports: readonly GuardedPort[], peers: readonly GuardedPeer[]): Plan {
    const servers = new Map<string, Server>();
    const serverOf = (member: Member): Server => {
      const key = memberText(member);
      const server = servers.get(key) ?? this.#servers.get(key) ?? this.#newServer(member);
      servers.set(key, server);
      return server;
    };
    const entries: PlannedEntries = {
      names: new Map(),
      pages: new Map(),
      pairs: new Map(),
      members: new Map(),
      ports: new Map(),
    };
    for (const { address, mac, member } of peers) {
      const { identity, others } = serverOf(member);
      entries.members.set(addressKey(address), memberValue(identity, mac, false, others));
    }
    for (const port of ports) {
      const { identity, others } = serverOf(port.member);
      const value = memberValue(identity, port.mac, true, others);
      for (const address of port.addresses) entries.members.set(addressKey(address), value);
      entries.ports.set(indexKey(port.index), portValue(value, port));
    }
    this.#servers = servers;
    this.#addRules(entries, new Set(ports.map(({ member }) => serverOf(member))));
    return { entries, names: new Map(servers.values().map(({ identity, member }) => [identity, member])) };
  }

  /** Packets between two other hosts never come here, so one end of each pair is local. */
  #addRules({ names, pages, pairs }: PlannedEntries, local: ReadonlySet<Server>): void {
    const used = new Set<EncodedAccess>();
    for (const server of this.#servers.values()) {
      if (server.name !== undefined) names.set(server.identity, server.name);
      if (server.others.isOpen) continue;
      used.add(server.others);
      for (const client of local.has(server) ? this.#servers.values() : local) {
        const access = this.#exception(server, client);
        if (access === undefined) continue;
        used.add(access);
        pairs.set(pairKey(server.identity, client.identity), access.value);
      }
    }
    for (const access of used) for (const [key, value] of access.pages) pages.set(key, value);
  }

  #newServer(member: Member): Server {
    const others = this.#access(member, stranger);
    return { member, identity: identityOf(member), name: nameValue(member), others, clients: new WeakMap() };
  }

  #exception(server: Server, client: Server): EncodedAccess | undefined {
    if (!server.clients.has(client)) {
      const access = this.#access(server.member, client.member);
      server.clients.set(client, access === server.others ? undefined : access);
    }
    return server.clients.get(client);
  }

  #access(server: Member, client: Member): EncodedAccess {
    const access = accessOf(this.rules, this.#networkId, client, server);
    const key = JSON.stringify(access);
    const encoded = this.#encoded.get(key) ?? encodeAccess(access);
    this.#encoded.set(key, encoded);
    return encoded;
  }
}
