/**
 * Maps names to addresses on each network, and back, from endpoint records. Pure.
 * Rules: libnetwork resolver.go, network.go, service_common.go.
 */
import { isIPv4, isIPv6 } from 'node:net';
import { normalizeAddress } from '@skein/netlink';

/** The part of an EndpointRecord that names need. */
export interface NamedEndpoint {
  readonly name: string;
  readonly serviceName: string;
  readonly serviceId: string;
  readonly virtualIp: string;
  readonly endpointIp: string;
  readonly virtualIpv6?: string | undefined;
  readonly endpointIpv6?: string | undefined;
  readonly aliases: readonly string[];
  readonly taskAliases: readonly string[];
  readonly serviceDisabled: boolean;
  /** Its stack or Compose project. Records of dockerd and of 0.5.0 have none. */
  readonly stack?: string | undefined;
}

export type Named = Pick<NamedEndpoint, 'name' | 'serviceName' | 'aliases' | 'stack'>;

/** @returns only that part. */
export function namesOf(record: NamedEndpoint): NamedEndpoint {
  const { name, serviceName, serviceId, aliases, taskAliases, serviceDisabled, stack } = record;
  const { virtualIp, endpointIp, virtualIpv6, endpointIpv6 } = record;
  const addresses = { virtualIp, endpointIp, virtualIpv6, endpointIpv6 };
  return { name, serviceName, serviceId, aliases, taskAliases, serviceDisabled, ...addresses, ...(stack && { stack }) };
}

/**
 * @returns the stacks to which an endpoint may belong, each with the endpoint's aliases there. A service `STACK_NAME` has the
 * alias `NAME`, which tells its stack if the record names none.
 */
export function inStacks({
  name,
  serviceName,
  aliases,
  stack,
}: Named): { stack: string; aliases: readonly string[] }[] {
  const full = serviceName || name;
  if (stack)
    return [{ stack, aliases: full.startsWith(`${stack}_`) ? [...aliases, full.slice(stack.length + 1)] : aliases }];
  return [...full.matchAll(/_/g)]
    .filter(({ index }) => aliases.length === 0 || aliases.includes(full.slice(index + 1)))
    .map(({ index }) => ({ stack: full.slice(0, index), aliases }));
}

/** A network that a container searches. */
export interface SearchedNetwork {
  readonly id: string;
  readonly name: string;
  /** Stands for the name in `SERVICE.NETWORK`. */
  readonly alias?: string | undefined;
  /** Limits the search to the endpoints of this stack. */
  readonly stack?: string | undefined;
}

/** @param name in lower case. */
export const hasName = (network: SearchedNetwork, name: string): boolean =>
  network.name.toLowerCase() === name || network.alias?.toLowerCase() === name;

/** `tasks.web` resolves to the addresses of the tasks instead of the virtual IP. */
export const tasksPrefix = 'tasks.';

/** Key → values. Each value has a counter, because several records may add the same one. */
export class CountedValues {
  /** BOUNDED by the records. */
  readonly #values = new Map<string, Map<string, number>>();

  add(key: string, value: string, count: 1 | -1): void {
    const counts = this.#values.get(key) ?? new Map<string, number>();
    const sum = (counts.get(value) ?? 0) + count;
    if (sum > 0) counts.set(value, sum);
    else counts.delete(value);
    if (counts.size > 0) this.#values.set(key, counts);
    else this.#values.delete(key);
  }

  /** @returns the values, the newest one last, or undefined if there are none. */
  get(key: string): string[] | undefined {
    const counts = this.#values.get(key);
    return counts && [...counts.keys()];
  }
}

/** The names of some endpoints, and their addresses. */
class NameIndex {
  /** By `keyOf`. */
  readonly addressesByName = new CountedValues();
  readonly namesByAddress = new CountedValues();

  count(record: NamedEndpoint, count: 1 | -1): void {
    // A task that is shutting down has no names, so that it gets no new clients.
    if (record.serviceDisabled) return;
    const own = addressesOf(record.endpointIp, record.endpointIpv6);
    const virtual = record.serviceId === '' ? [] : addressesOf(record.virtualIp, record.virtualIpv6);
    for (const address of own) this.namesByAddress.add(address, record.name, count);
    for (const address of virtual) this.namesByAddress.add(address, record.serviceName, count);
    for (const { stack, aliases } of [{ stack: '', aliases: record.aliases }, ...inStacks(record)]) {
      const add = (name: string, addresses: readonly string[]): void => {
        if (name === '') return;
        for (const address of addresses) this.addressesByName.add(keyOf(canonical(name), stack), address, count);
      };
      for (const name of new Set([record.name, ...record.taskAliases])) add(name, own);
      if (record.serviceId === '') {
        for (const alias of aliases) add(alias, own);
        continue;
      }
      for (const name of [record.serviceName, ...aliases].filter(Boolean)) {
        add(name, virtual.length > 0 ? virtual : own);
        add(`${tasksPrefix}${name}`, own);
      }
    }
  }
}

/** @param stack '' for the names that all containers find. */
const keyOf = (name: string, stack = ''): string => `${stack.length} ${stack} ${name}`;

/** The names of one network. */
class NetworkNames {
  readonly #present = new NameIndex();
  /** Names of endpoints whose host is lost. */
  readonly #lost = new NameIndex();
  /** By endpoint ID. BOUNDED by the tasks and containers of the cluster on this network. */
  readonly #records = new Map<string, { readonly record: NamedEndpoint; readonly index: NameIndex }>();

  get size(): number {
    return this.#records.size;
  }

  set(endpointId: string, record: NamedEndpoint): void {
    this.#put(endpointId, record, this.#present);
  }

  lose(endpointId: string): void {
    const known = this.#records.get(endpointId);
    if (known !== undefined) this.#put(endpointId, known.record, this.#lost);
  }

  delete(endpointId: string): void {
    const known = this.#records.get(endpointId);
    if (known === undefined) return;
    known.index.count(known.record, -1);
    this.#records.delete(endpointId);
  }

  addresses(name: string, stack: string | undefined): readonly string[] | undefined {
    const key = keyOf(name, stack);
    const found = this.#present.addressesByName.get(key);
    if (found !== undefined) return found;
    // Others may have got the addresses meanwhile.
    const left = this.#lost.addressesByName.get(key)?.filter((address) => !this.#present.namesByAddress.get(address));
    return left?.length === 0 ? undefined : left;
  }

  nameOf(address: string): string | undefined {
    return (this.#present.namesByAddress.get(address) ?? this.#lost.namesByAddress.get(address))?.at(-1);
  }

  #put(endpointId: string, record: NamedEndpoint, index: NameIndex): void {
    this.delete(endpointId);
    this.#records.set(endpointId, { record, index });
    index.count(record, 1);
  }
}

/** Looks up names and addresses. */
export type Names = Pick<NameTable, 'addresses' | 'nameOf'>;

export class NameTable {
  /** BOUNDED by the networks that exist on this host. */
  readonly #networks = new Map<string, NetworkNames>();

  /** Adds or replaces a record. One without a name or a valid address is ignored, as in libnetwork. */
  set(networkId: string, endpointId: string, record: NamedEndpoint): void {
    if (record.name === '' || !isIPv4(record.endpointIp)) {
      this.delete(networkId, endpointId);
      return;
    }
    const network = this.#networks.getOrInsertComputed(networkId, () => new NetworkNames());
    network.set(endpointId, record);
  }

  /**
   * Call it when an endpoint's host is lost. Its containers may still run, so its addresses stay as a last resort: for names
   * that no other endpoint has.
   */
  lose(networkId: string, endpointId: string): void {
    this.#networks.get(networkId)?.lose(endpointId);
  }

  delete(networkId: string, endpointId: string): void {
    const network = this.#networks.get(networkId);
    network?.delete(endpointId);
    if (network?.size === 0) this.#networks.delete(networkId);
  }

  /**
   * @returns the IPv4 and IPv6 addresses of a name on the first network that has it, or undefined. First the whole name
   * is looked up on each network. Then it is split at each dot, from the right, into a name and the name of a network.
   */
  addresses(name: string, networks: readonly SearchedNetwork[]): readonly string[] | undefined {
    const wanted = canonical(name);
    for (const network of networks) {
      const found = this.#addressesOn(network, wanted);
      if (found !== undefined) return found;
    }
    for (let dot = wanted.lastIndexOf('.'); dot > 0; dot = wanted.lastIndexOf('.', dot - 1)) {
      const suffix = wanted.slice(dot + 1);
      for (const network of networks) {
        if (!hasName(network, suffix)) continue;
        const found = this.#addressesOn(network, wanted.slice(0, dot));
        if (found !== undefined) return found;
      }
    }
    return undefined;
  }

  #addressesOn({ id, stack }: SearchedNetwork, name: string): readonly string[] | undefined {
    return this.#networks.get(id)?.addresses(name, stack);
  }

  /**
   * @returns `<task or container>.<network>`, for a virtual IP `<service>.<network>`, or undefined if the address is
   * unknown.
   */
  nameOf(address: string, networks: readonly SearchedNetwork[]): string | undefined {
    for (const network of networks) {
      const found = this.#networks.get(network.id)?.nameOf(normalizeAddress(address));
      if (found !== undefined) return `${found}.${network.name}`;
    }
    return undefined;
  }
}

/** DNS names are compared without case and without the final dot (RFC 4343). */
function canonical(name: string): string {
  return (name.endsWith('.') ? name.slice(0, -1) : name).toLowerCase();
}

/** @returns the valid addresses, IPv6 in its short form. Other nodes wrote them, so they may be invalid. */
function addressesOf(ipv4: string, ipv6 = ''): string[] {
  return [...(isIPv4(ipv4) ? [ipv4] : []), ...(isIPv6(ipv6) && !ipv6.includes('%') ? [normalizeAddress(ipv6)] : [])];
}
