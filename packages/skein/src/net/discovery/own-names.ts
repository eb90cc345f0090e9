/** Lets a task find itself by the names of its service, from its first instruction on. Pure. */
import { type Names, NameTable, tasksPrefix } from './names.ts';
import type { PublishedEndpoint } from './types.ts';

/** By the resolver's list of endpoints. */
const tables = new WeakMap<readonly PublishedEndpoint[], NameTable>();

function tableOf(own: readonly PublishedEndpoint[]): NameTable {
  const known = tables.get(own);
  if (known) return known;
  const table = new NameTable();
  for (const endpoint of own)
    table.set(endpoint.networkId, endpoint.id, { ...endpoint, serviceDisabled: false, virtualIp: '', virtualIpv6: '' });
  tables.set(own, table);
  return table;
}

/**
 * @returns `names`, and the task's own address for a name of its service that no healthy task has. In a Compose project,
 * the only task of a service keeps getting it, because its program may listen on that name.
 */
export function withOwnNames(names: Names, own: readonly PublishedEndpoint[] = []): Names {
  const [first] = own;
  if (first === undefined) return names;
  return {
    addresses: (name, networks) => {
      const found = names.addresses(name, networks);
      if (found !== undefined && !first.hasEarlyNames) return found;
      const itself = tableOf(own).addresses(name, networks);
      if (found === undefined || itself === undefined) return found ?? itself;
      const tasks = names.addresses(`${tasksPrefix}${name}`, networks);
      const isAlone = tasks?.every((address) => tableOf(own).nameOf(address, networks) !== undefined);
      return isAlone ? itself : found;
    },
    nameOf: (address, networks) => names.nameOf(address, networks),
  };
}
