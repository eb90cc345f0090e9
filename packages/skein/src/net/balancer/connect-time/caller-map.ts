/** The entries of the BPF map `callers`, by the cookie of their network namespace. */
import type { BpfMap } from '@skein/netlink';
import type { Callers } from '../services/callers.ts';
import { addressOfValue, addressValue, serviceKey, serviceOfKey } from './records.ts';

export class CallerMap {
  readonly #map: BpfMap;
  /** What the map contains. BOUNDED by its size. */
  readonly #written = new Map<bigint, Map<string, string>>();

  /** Takes over the entries of an earlier daemon. */
  constructor(map: BpfMap) {
    this.#map = map;
    for (const [key, value] of map.entries()) {
      const { namespace, virtualIp: address } = serviceOfKey(key);
      this.#written.set(namespace, (this.#written.get(namespace) ?? new Map()).set(address, addressOfValue(value)));
    }
  }

  of(namespace: bigint): Callers {
    return this.#written.get(namespace) ?? new Map();
  }

  /** @throws SystemError E2BIG if the map is full. */
  reconcile(namespace: bigint, callers: Callers): void {
    const written = this.#written.getOrInsertComputed(namespace, () => new Map<string, string>());
    for (const address of written.keys()) {
      if (callers.has(address)) continue;
      this.#map.delete(serviceKey(namespace, address));
      written.delete(address);
    }
    for (const [address, virtualIp] of callers) {
      if (written.get(address) === virtualIp) continue;
      this.#map.set(serviceKey(namespace, address), addressValue(virtualIp));
      written.set(address, virtualIp);
    }
    if (written.size === 0) this.#written.delete(namespace);
  }
}
