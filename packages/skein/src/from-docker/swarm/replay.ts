import { fromBinary } from '@bufbuild/protobuf';
import { open } from './envelope.ts';
import {
  type Actions_Action,
  Actions_Action_Kind,
  ActionsSchema,
  type Entry,
  Entry_Type,
  EntrySchema,
  HardStateSchema,
  IdentifiedSchema,
  type LogRecord,
  LogRecord_Type,
  type Member,
  MemberChange_Kind,
  MemberChangeSchema,
  MemberSchema,
  type Snapshot,
  SnapshotMarkSchema,
} from './gen/raft_pb.js';

export type ObjectKind = NonNullable<Actions_Action['object']['case']>;
const kinds = [
  ...['cluster', 'node', 'service', 'task', 'network', 'secret', 'config'],
  ...['resource', 'extension', 'volume'],
] as const satisfies ObjectKind[];

/** A manager confirms its entries within seconds, or stops accepting changes. */
const maxUncommittedBytes = 128 * 1024 * 1024;

/** Applies a snapshot and the log's records, as a starting manager does. BOUNDED by the swarm's objects and maxUncommittedBytes. */
export class Replay {
  readonly #keys: readonly Uint8Array[];
  readonly #objects = new Map<ObjectKind, Map<string, Uint8Array>>(kinds.map((kind) => [kind, new Map()]));
  readonly #members = new Map<bigint, Member>();
  /** Entries after `index`. A later leader may replace them. */
  #uncommitted: Entry[] = [];
  #uncommittedBytes = 0;
  #index = 0n;

  constructor(keys: readonly Uint8Array[]) {
    this.#keys = keys;
  }

  /** The last entry that is applied. */
  get index(): bigint {
    return this.#index;
  }

  get members(): Member[] {
    return [...this.#members.values()];
  }

  objects(kind: ObjectKind): Uint8Array[] {
    return [...(this.#objects.get(kind)?.values() ?? [])];
  }

  restore({ membership, store }: Snapshot, index: bigint): void {
    for (const member of membership?.members ?? []) this.#members.set(member.raftId, member);
    for (const kind of kinds) for (const body of store?.[kind] ?? []) this.#put(kind, body);
    this.#index = index;
  }

  /** @throws Error if the record does not fit the earlier ones. */
  add({ type, data }: LogRecord): void {
    // The checksum does not cover the type, so the content has to prove it.
    const strictly = <T extends { $unknown?: unknown }>(message: T): T => {
      if (message.$unknown) throw new Error(`a record of type ${type} has the content of another type`);
      return message;
    };
    if (type === LogRecord_Type.ENTRY) this.#append(fromBinary(EntrySchema, data));
    else if (type === LogRecord_Type.STATE) this.#commit(strictly(fromBinary(HardStateSchema, data)).commit);
    else if (type === LogRecord_Type.SNAPSHOT) strictly(fromBinary(SnapshotMarkSchema, data));
    else if (type === LogRecord_Type.MEMBER) strictly(fromBinary(MemberSchema, data));
    else if (type !== LogRecord_Type.CRC || data.length > 0) throw new Error(`a record has the unknown type ${type}`);
  }

  /** Call it after the last record. A sole manager needs nobody's consent, so it commits all that it has written. */
  finish(): void {
    while (this.#members.size <= 1 && this.#uncommitted.length > 0) this.#commit(this.#index + 1n);
  }

  #append(entry: Entry): void {
    const place = Number(entry.index - this.#index) - 1;
    const next = this.#index + BigInt(this.#uncommitted.length + 1);
    if (entry.index > next) throw new Error(`the entries ${next} to ${entry.index - 1n} are missing`);
    // An entry replaces those from its index on. The snapshot contains the ones before `index`.
    this.#take(Math.max(place, 0), this.#uncommitted.length);
    if (place < 0) return;
    this.#uncommitted.push(entry);
    this.#uncommittedBytes += entry.data.length;
    if (this.#uncommittedBytes > maxUncommittedBytes)
      throw new Error(`more than ${maxUncommittedBytes} bytes of changes were never confirmed`);
  }

  #commit(index: bigint): void {
    const count = Number(index - this.#index);
    if (count > this.#uncommitted.length) throw new Error(`entry ${index} was confirmed, but is missing`);
    for (const entry of this.#take(0, Math.max(count, 0))) this.#apply(entry);
  }

  #take(start: number, count: number): Entry[] {
    const taken = this.#uncommitted.splice(start, count);
    for (const { data } of taken) this.#uncommittedBytes -= data.length;
    return taken;
  }

  #apply({ type, index, data }: Entry): void {
    const plain = open(data, this.#keys);
    this.#index = index;
    if (type === Entry_Type.MEMBER_CHANGE) {
      const { kind, raftId, member } = fromBinary(MemberChangeSchema, plain);
      if (kind === MemberChange_Kind.REMOVE) this.#members.delete(raftId);
      else if (member?.raftId) this.#members.set(raftId, member);
      return;
    }
    for (const { kind, object } of fromBinary(ActionsSchema, plain).actions) {
      if (object.case === undefined) throw new Error(`entry ${index} has a kind of object that Skein does not know`);
      if (kind === Actions_Action_Kind.REMOVE) this.#objects.get(object.case)?.delete(idOf(object.value));
      else this.#put(object.case, object.value);
    }
  }

  #put(kind: ObjectKind, body: Uint8Array): void {
    // A copy, because the body would keep its whole entry in memory.
    this.#objects.get(kind)?.set(idOf(body), new Uint8Array(body));
  }
}

const idOf = (body: Uint8Array): string => fromBinary(IdentifiedSchema, body, { readUnknownFields: false }).id;
