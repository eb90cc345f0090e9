/** Tells connections that wait for a task from those whose packets are lost. Both repeat their SYNs. */
import { portKey, type WaitReport } from '../../net/balancer/index.ts';
import type { Endpoints } from './endpoints.ts';

type Task = ReturnType<Endpoints['listeningTasks']>[number];

/** The places where connections have waited between two readings. */
export interface Waited {
  readonly networkIds: ReadonlySet<string>;
  readonly atVirtualIp: (networkId: string, address: string) => boolean;
  readonly atMeshPort: (port: number) => boolean;
  /** @param address of a task, or its virtual IP. */
  readonly atClosedPort: (networkId: string, address: string, port: number) => boolean;
}

export class Waits {
  /** By name and network, as of the last reading. BOUNDED by the records of this host's networks. */
  #tasks = new Map<string, { readonly task: Task; readonly firstSeen: number }>();
  #lastReading: number;

  constructor(now: number) {
    this.#lastReading = now;
  }

  read(now: number, { vacancies, waitMs }: WaitReport, tasks: readonly Task[]): Waited {
    const [before, since] = [this.#tasks, this.#lastReading];
    const keyOf = ({ name, networkId }: Task): string => `${name} ${networkId}`;
    this.#tasks = new Map(
      tasks.map((task) => [keyOf(task), { task, firstSeen: before.get(keyOf(task))?.firstSeen ?? now }]),
    );
    this.#lastReading = now;
    const waited = vacancies.filter(
      ({ leftMs, endedMs }) => leftMs > 0 || (endedMs !== undefined && endedMs <= now - since),
    );
    const keys = new Set(waited.map(({ networkId, key }) => `${networkId} ${key}`));
    // Only a task's own host knows when it started.
    const young = [...this.#tasks.values()].filter(({ task, firstSeen }) => {
      const ms = waitMs.get(task.service) ?? 0;
      return ms > 0 && since < firstSeen + ms;
    });
    return {
      networkIds: new Set(waited.map(({ networkId }) => networkId)),
      atVirtualIp: (networkId, address) => keys.has(`${networkId} ${address}`),
      atMeshPort: (port) => waited.some(({ key }) => key === portKey('tcp', port)),
      atClosedPort: (networkId, address, port) =>
        young.some(({ task }) => {
          if (task.networkId !== networkId) return false;
          const looks = [task, before.get(keyOf(task))?.task];
          if (task.address === address) return looks.some((look) => !look?.openPorts.includes(port));
          // A virtual IP does not lead to a task that warms up.
          return (
            task.virtualIp === address && looks.some((look) => look && !look.warmsUp && !look.openPorts.includes(port))
          );
        }),
    };
  }
}
