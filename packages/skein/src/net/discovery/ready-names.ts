/** The endpoints that take traffic, as the daemon has told them to the name server. */

import { isListedAsEnded } from './ended.ts';
import { type Fact, factKey, type NameServer } from './name-server/types.ts';
import { CountedValues, type NamedEndpoint, namesOf } from './names.ts';
import type { ServiceList } from './types.ts';

type Ready = Extract<Fact, { kind: 'ready' }>;

const placeOf = ({ networkId, record }: Ready): string => `${networkId} ${record.endpointIp}`;

export class ReadyNames {
  readonly #server: NameServer;
  /** By endpoint ID. BOUNDED by the records in gossip and the containers of this host. */
  readonly #known = new Map<string, Ready>();
  readonly #idsByPlace = new CountedValues();

  constructor(server: NameServer) {
    this.#server = server;
  }

  set(id: string, networkId: string, record: NamedEndpoint): void {
    this.#put(id, { kind: 'ready', id, networkId, record: namesOf(record), isLost: false });
  }

  /** Makes the endpoint's names a last resort. */
  lose(id: string): void {
    const known = this.#known.get(id);
    if (known !== undefined) this.#put(id, { ...known, isLost: true });
  }

  isLost(id: string): boolean {
    return this.#known.get(id)?.isLost === true;
  }

  isAmong(id: string, ended: ServiceList['endedTasks']): boolean {
    const known = this.#known.get(id);
    return known !== undefined && isListedAsEnded(ended, known.networkId, known.record.endpointIp, known.record);
  }

  delete(id: string): void {
    this.#put(id, undefined);
  }

  /** @returns the IDs of all endpoints with this address. */
  at(networkId: string, address: string): readonly string[] {
    return this.#idsByPlace.get(`${networkId} ${address}`) ?? [];
  }

  /** @returns the IDs of all endpoints with this one's address, including its own. */
  sharingAddress(id: string): readonly string[] {
    const known = this.#known.get(id);
    return known ? this.at(known.networkId, known.record.endpointIp) : [];
  }

  #put(id: string, fact: Ready | undefined): void {
    const old = this.#known.get(id);
    if (old !== undefined) this.#idsByPlace.add(placeOf(old), id, -1);
    this.#known.delete(id);
    if (fact !== undefined) {
      this.#known.set(id, fact);
      this.#idsByPlace.add(placeOf(fact), id, 1);
    }
    this.#server.tell([factKey('ready', id), fact]);
  }
}
