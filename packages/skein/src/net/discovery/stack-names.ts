/** Lets a name mean the container's own stack first, on whichever of its networks that has the name. Pure. */
import { inStacks, type Named, type Names, NameTable } from './names.ts';

/** Further names still mean the own stack while it has an endpoint with them. */
const mostClaims = 4096;

export class StackNames {
  readonly #stack: string;
  /** The names that the stack has had since the container started. Its addresses mean nothing. */
  readonly #claimed = new NameTable();
  /** Of the records in `#claimed`. BOUNDED by `mostClaims`. */
  readonly #keys = new Set<string>();

  /** @param stack '' for a container without one. */
  constructor(stack: string) {
    this.#stack = stack;
  }

  /** Takes note of a service or an endpoint, also of one without an address. */
  notice(networkId: string, record: Named): void {
    const name = record.serviceName || record.name;
    const isCandidate = record.stack ? record.stack === this.#stack : name.startsWith(`${this.#stack}_`);
    if (!isCandidate || this.#keys.size >= mostClaims) return;
    const key = [networkId, name, ...record.aliases].join(' ');
    if (this.#keys.has(key) || !inStacks(record).some(({ stack }) => stack === this.#stack)) return;
    this.#keys.add(key);
    const service = { name, serviceName: name, serviceId: key, aliases: record.aliases, stack: record.stack };
    this.#claimed.set(networkId, key, {
      ...service,
      virtualIp: '',
      endpointIp: '0.0.0.0',
      taskAliases: [],
      serviceDisabled: false,
    });
  }

  /**
   * @returns `names` with the stack's own first. A name that the stack has had never leads to another one. Otherwise an
   * application would send its password there while its `db` restarts, or while its stack is being removed.
   */
  within(names: Names): Names {
    if (this.#stack === '') return names;
    return {
      addresses: (name, networks) => {
        const own = networks.map((network) => ({ ...network, stack: this.#stack }));
        const found = names.addresses(name, own);
        return found || this.#claimed.addresses(name, own) ? found : names.addresses(name, networks);
      },
      nameOf: (address, networks) => names.nameOf(address, networks),
    };
  }
}
