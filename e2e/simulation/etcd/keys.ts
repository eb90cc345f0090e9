/** etcd's keys with their revisions. */
import { create } from '@bufbuild/protobuf';
import {
  type Event,
  Event_EventType,
  EventSchema,
  type KeyValue,
  KeyValueSchema,
  type RangeRequest,
  type TxnRequest,
} from '../../../packages/skein/src/swarm/replication/gen/rpc_pb.js';

const textOf = (key: Uint8Array): string => Buffer.from(key).toString('latin1');

export class Keys {
  revision = 1n;
  /** Watches cannot begin before it. */
  compacted = 0n;
  readonly #entries = new Map<string, KeyValue>();
  /** The events of revision 2, and of each later one. */
  readonly #history: Event[][] = [];

  /** @returns whether the comparisons held. */
  transact({ compare, success }: TxnRequest): boolean {
    if (
      compare.some(({ key, targetUnion }) => (this.#entries.get(textOf(key))?.modRevision ?? 0n) !== targetUnion.value)
    )
      return false;
    const modRevision = this.revision + 1n;
    const events = success.flatMap(({ request }): Event[] => {
      if (request.case === 'requestPut') {
        const { key, value } = request.value;
        const createRevision = this.#entries.get(textOf(key))?.createRevision ?? modRevision;
        const kv = create(KeyValueSchema, { key, value, createRevision, modRevision });
        this.#entries.set(textOf(key), kv);
        return [create(EventSchema, { kv })];
      }
      if (request.case !== 'requestDeleteRange' || !this.#entries.delete(textOf(request.value.key))) return [];
      return [create(EventSchema, { type: Event_EventType.DELETE, kv: { key: request.value.key, modRevision } })];
    });
    if (events.length > 0) this.revision = BigInt(this.#history.push(events) + 1);
    return true;
  }

  /** Returns everything at once, whatever the limit. */
  range({ key, rangeEnd }: RangeRequest): KeyValue[] {
    const [first, end] = [textOf(key), textOf(rangeEnd)];
    if (end === '') return [this.#entries.get(first) ?? []].flat();
    const keys = [...this.#entries.keys()].filter((each) => each >= first && each < end);
    return keys.sort().flatMap((each) => this.#entries.get(each) ?? []);
  }

  eventsFrom(revision: bigint): Event[] {
    return this.#history.slice(Math.max(0, Number(revision) - 2)).flat();
  }
}
