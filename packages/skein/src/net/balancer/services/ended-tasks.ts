/** Tasks that are known to have ended. Rules of an earlier daemon may still have them, or their published ports. Pure. */
import { parseRangeKey } from '../ports/port-ranges.ts';
import type { EndedTask } from '../types.ts';
import { portKey, type ServiceKey } from './service-table.ts';

/** BOUNDED by the deleted records in gossip. It is cleared when the rules of an earlier daemon expire. */
export class EndedTasks {
  readonly #byAddress = new Map<string, EndedTask['ports']>();
  readonly #ports = new Set<ServiceKey>();

  /** Their published ports. Other tasks may still serve them. */
  get ports(): ReadonlySet<ServiceKey> {
    return this.#ports;
  }

  add({ address, ports }: Pick<EndedTask, 'address' | 'ports'>): void {
    if (ports.length > 0) this.#byAddress.set(address, ports);
    for (const { protocol, publishedPort } of ports) this.#ports.add(portKey(protocol, publishedPort));
  }

  /** The port has to match, too, because a task of another service may have the address now. @param key a port or a range. */
  has(key: ServiceKey, address: string): boolean {
    const range = parseRangeKey(key);
    const ports = this.#byAddress.get(address) ?? [];
    return ports.some(({ protocol, publishedPort }) => protocol === range?.protocol && publishedPort === range.first);
  }

  clear(): void {
    this.#byAddress.clear();
    this.#ports.clear();
  }
}
