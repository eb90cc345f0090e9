/**
 * Lets a server recognize a client by the name of its service, as when an application trusts its proxy. That name leads to the
 * virtual IP, so the client's connections have to appear to come from there. Pure.
 */

/** Address of a task → the virtual IP that servers see in its place. */
export type Callers = ReadonlyMap<string, string>;

interface Task {
  readonly address: string;
  readonly virtualIp: string;
  /** `SERVICE.SLOT.ID`. Undefined for a task that is only known from the maps of an earlier daemon. */
  readonly name?: string | undefined;
  readonly showsVirtualIp?: boolean | undefined;
}

/**
 * Several replicas keep their own addresses, because a server may have to tell them apart, or connect back to one of them.
 * The old and the new task of an update share a slot, and count as one replica.
 */
export function callersOf(records: readonly Task[]): Callers {
  const callers = new Map<string, string>();
  if (!records.some((task) => task.showsVirtualIp)) return callers;
  const tasks = records.filter(({ virtualIp }) => virtualIp !== '');
  for (const [virtualIp, own] of Map.groupBy(tasks, (task) => task.virtualIp)) {
    const slots = new Set(own.flatMap(({ name }) => name?.replace(/\.[^.]*$/, '') ?? []));
    if (slots.size > 1) continue;
    for (const { address } of own.filter((task) => task.showsVirtualIp)) callers.set(address, virtualIp);
  }
  return callers;
}
