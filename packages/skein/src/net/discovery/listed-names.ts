/** The names of services in the managers' list, which exist also while a service has no task. */
import type { ListedService } from '../../base/swarmkit/gen/dispatcher_pb.js';
import { factKey, type NameServer } from './name-server/types.ts';
import type { Names } from './names.ts';

/** Tells the name server the changes of the list. */
export class ListedNames {
  readonly #server: NameServer;
  #told: ReadonlySet<ListedService> = new Set();

  constructor(server: NameServer) {
    this.#server = server;
  }

  set(services: readonly ListedService[]): void {
    const wanted = new Set(services);
    const added = [...wanted.difference(this.#told)].flatMap(factsOf);
    const kept = new Set(added.map(({ id }) => id));
    for (const { id } of [...this.#told.difference(wanted)].flatMap(factsOf))
      if (!kept.has(id)) this.#server.tell([factKey('listed', id), undefined]);
    for (const fact of added) this.#server.tell([factKey('listed', fact.id), fact]);
    this.#told = wanted;
  }
}

function factsOf({ id, name, networks, expectsTask, stack }: ListedService) {
  return networks
    .filter(({ isIngress }) => !isIngress)
    .map(({ id: networkId, virtualIps, aliases }) => {
      const endpointIp = virtualIps.find((address) => !address.includes(':')) ?? '';
      const endpointIpv6 = virtualIps.find((address) => address.includes(':'));
      // Like a standalone container at the virtual IP, it has no `tasks.` names.
      const rest = { serviceName: '', serviceId: '', virtualIp: '', taskAliases: [], serviceDisabled: false };
      const record = { ...rest, name, aliases, endpointIp, endpointIpv6, stack };
      // Of two services with one alias, the one that expects a task has it.
      return { kind: 'listed', id: `${id} ${networkId}`, networkId, record, isLost: !expectsTask } as const;
    });
}

/**
 * @returns `names`, and a service's virtual IP for a name that no task has. It comes before the tasks on later networks, so
 * that the name does not lead to another service while this one restarts.
 */
export function withListedNames(names: Names, listed: Names): Names {
  return {
    addresses: (name, networks) => {
      const index = networks.findIndex((network) => listed.addresses(name, [network]));
      const searched = index < 0 ? networks : networks.slice(0, index + 1);
      return names.addresses(name, searched) ?? listed.addresses(name, searched);
    },
    nameOf: (address, networks) => names.nameOf(address, networks) ?? listed.nameOf(address, networks),
  };
}
