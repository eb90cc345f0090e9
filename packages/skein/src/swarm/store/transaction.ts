import { create } from '@bufbuild/protobuf';
import { timestampFromMs } from '@bufbuild/protobuf/wkt';
import { RpcError, rpcInvalid } from '../../base/index.ts';
import { type Meta, MetaSchema } from '../../base/swarmkit/gen/objects_pb.js';
import { copyOf } from './copy.ts';
import { encode } from './encoding.ts';
import type { StoredChange } from './file.ts';
import { type MemoryTables, objectName } from './tables.ts';
import type { AttachedTable, StoreEvent, TableName, Tables, WriteTransaction } from './types.ts';

/** Each task has a copy of its service's spec and ports, so a few of them may be too large for one transaction. */
const fullAt = { objects: 500, bytes: 2 * 1024 * 1024 } as const;

/** The stored object before a transaction changed it, and the encoding of the present one, unless it was deleted. */
interface Touched {
  readonly table: TableName;
  readonly id: string;
  readonly previous: Tables[TableName] | undefined;
  readonly body: Uint8Array | undefined;
}

/** Changes the tables in memory, and can undo that. */
export class Transaction implements WriteTransaction {
  readonly #tables: MemoryTables;
  readonly #version: bigint;
  readonly #now: number;
  readonly #touched = new Map<string, Touched>();
  #bytes = 0;

  constructor(tables: MemoryTables, version: bigint, now: number) {
    this.#tables = tables;
    this.#version = version;
    this.#now = now;
  }

  get isFull(): boolean {
    return this.#touched.size >= fullAt.objects || this.#bytes >= fullAt.bytes;
  }

  get<T extends TableName>(table: T, id: string) {
    return this.#tables.get(table, id);
  }
  findByName<T extends TableName>(table: T, name: string) {
    return this.#tables.findByName(table, name);
  }
  list<T extends TableName>(table: T) {
    return this.#tables.list(table);
  }
  tasksByNode(nodeId: string) {
    return this.#tables.tasksByNode(nodeId);
  }
  tasksByService(serviceId: string) {
    return this.#tables.tasksByService(serviceId);
  }
  unassignedTasks() {
    return this.#tables.unassignedTasks();
  }
  onNetwork<T extends AttachedTable>(table: T, networkId: string) {
    return this.#tables.onNetwork(table, networkId);
  }
  networksInUse(table: AttachedTable) {
    return this.#tables.networksInUse(table);
  }

  create<T extends TableName>(table: T, object: Tables[T]): void {
    if (object.id === '') throw rpcInvalid(`${table} without an ID`);
    if (this.#tables.get(table, object.id)) throw new RpcError('AlreadyExists', `${table} ${object.id} already exists`);
    const now = timestampFromMs(this.#now);
    this.#put(table, object, create(MetaSchema, { createdAt: now, updatedAt: now }));
  }

  update<T extends TableName>(table: T, object: Tables[T]): void {
    const stored = this.#tables.get(table, object.id);
    if (!stored) throw new RpcError('NotFound', `${table} ${object.id} not found`);
    if ((object.meta?.version?.index ?? 0n) !== stored.meta?.version?.index)
      throw new RpcError('Unknown', 'update out of sequence');
    this.#put(
      table,
      object,
      create(MetaSchema, { createdAt: stored.meta.createdAt, updatedAt: timestampFromMs(this.#now) }),
    );
  }

  delete<T extends TableName>(table: T, id: string): void {
    if (!this.#tables.get(table, id)) throw new RpcError('NotFound', `${table} ${id} not found`);
    this.#touch(table, id, undefined);
    this.#tables.replace(table, id, undefined);
  }

  /** @returns the transaction's net changes, in the order in which the objects were first changed. */
  events(): readonly StoreEvent[] {
    const events: StoreEvent[] = [];
    for (const { table, id, previous } of this.#touched.values()) {
      const object = this.#tables.get(table, id);
      if (object) events.push({ action: previous ? 'update' : 'create', table, object, previous });
      else if (previous) events.push({ action: 'delete', table, object: previous, previous });
    }
    return events;
  }

  /** @returns the encoded `events`, in the same order. */
  changes(): readonly StoredChange[] {
    return [...this.#touched.values()].flatMap(({ table, id, previous, body }) =>
      previous || body ? [{ table, id, body }] : [],
    );
  }

  undo(): void {
    for (const { table, id, previous } of this.#touched.values()) this.#tables.replace(table, id, previous);
  }

  /** Stores a copy, so the caller may go on changing its object. */
  #put<T extends TableName>(table: T, object: Tables[T], meta: Meta): void {
    const namesake = this.#tables.namesake(table, object);
    if (namesake) {
      const name = objectName(table, object);
      throw new RpcError('AlreadyExists', `name conflicts with an existing object: ${table} ${name} already exists`);
    }
    meta.version = { $typeName: 'docker.swarmkit.v1.Version', index: this.#version };
    object.meta = meta;
    const copy = copyOf(table, object, this.#tables.get(table, object.id));
    const body = encode(table, copy);
    this.#bytes += body.length;
    this.#touch(table, object.id, body);
    this.#tables.replace(table, object.id, copy);
  }

  #touch(table: TableName, id: string, body: Uint8Array | undefined): void {
    const key = `${table}/${id}`;
    const { previous } = this.#touched.get(key) ?? { previous: this.#tables.get(table, id) };
    this.#touched.set(key, { table, id, previous, body });
  }
}
