import { create } from '@bufbuild/protobuf';
import { timestampFromMs } from '@bufbuild/protobuf/wkt';
import { RpcError, rpcInvalid } from '../../base/index.ts';
import { type Meta, MetaSchema } from '../../base/swarmkit/gen/objects_pb.js';
import { hasTables } from './conversion.ts';
import { copyOf } from './copy.ts';
import { encode } from './encoding.ts';
import type { StoredChange } from './file.ts';
import { isSameList, type PackedTable, packedTables, packings } from './packed.ts';
import { arrange, isRowTable } from './rows.ts';
import { type MemoryTables, objectName } from './tables.ts';
import type {
  AnyTable,
  AttachedTable,
  Items,
  Rows,
  RowTable,
  StoreEvent,
  TableName,
  Tables,
  WriteTransaction,
} from './types.ts';

/** Each task has a copy of its service's spec and ports, so a few of them may be too large for one transaction. */
const fullAt = { objects: 500, bytes: 2 * 1024 * 1024 } as const;

/** The stored object before a transaction changed it, and the encoding of the present one, unless it was deleted. */
interface Touched {
  readonly table: AnyTable;
  readonly id: string;
  readonly previous: Items[AnyTable] | undefined;
  readonly body: Uint8Array | undefined;
}

/** Changes the tables in memory, and can undo that. */
export class Transaction implements WriteTransaction {
  readonly #tables: MemoryTables;
  readonly #version: bigint;
  readonly #now: number;
  readonly #touched = new Map<string, Touched>();
  /** Packed by `pack`, so that the caller's copies of their carriers stay in sequence until then. */
  readonly #unpacked = new Map<RowTable, readonly Rows[RowTable][]>();
  #objects = 0;
  #bytes = 0;

  constructor(tables: MemoryTables, version: bigint, now: number) {
    this.#tables = tables;
    this.#version = version;
    this.#now = now;
  }

  get isFull(): boolean {
    return this.#objects >= fullAt.objects || this.#bytes >= fullAt.bytes;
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
  rows<T extends RowTable>(table: T) {
    return (this.#unpacked.get(table) as readonly Rows[T][] | undefined) ?? this.#tables.rows(table);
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

  setRows<T extends RowTable>(table: T, values: readonly Rows[T][]): void {
    if (isSameList(this.rows(table), values)) return;
    if (table === 'conversion' || hasTables(this)) this.#storeRows(table, values);
    else this.#unpacked.set(table, [...values]);
  }

  /** Ends the caller's part of a transaction. */
  pack(): void {
    for (const table of packedTables) if (this.#unpacked.has(table)) this.#packTable(table);
    this.#unpacked.clear();
  }

  /** Takes one step of the conversion. Every step leaves the rows and their order as they are. */
  convertSome(): void {
    const table = hasTables(this) && packedTables.find((each) => packings[each].read(this).length > 0);
    if (table) this.#unpackSome(table);
    else this.setRows('conversion', [{ isComplete: hasTables(this) }]);
  }

  /** @returns the transaction's net changes, in the order in which the objects were first changed. */
  events(): readonly StoreEvent[] {
    const events: StoreEvent[] = [];
    for (const { table, id, previous } of this.#touched.values()) {
      const object = this.#tables.item(table, id);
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

  #packTable<T extends PackedTable>(table: T): void {
    packings[table].write(this, this.rows(table));
  }

  #unpackSome<T extends PackedTable>(table: T): void {
    const { read, write, together } = packings[table];
    const [stored, packed] = [this.#tables.storedRows(table), read(this)];
    this.#storeRows(table, [...stored.map(({ value }) => value), ...packed.slice(0, together)]);
    write(this, packed.slice(together));
  }

  #storeRows<T extends RowTable>(table: T, values: readonly Rows[T][]): void {
    const stored = this.#tables.storedRows(table);
    const rows = arrange(stored, values);
    for (const { id } of new Set(stored).difference(new Set(rows))) {
      this.#touch(table, id, undefined);
      this.#tables.replace(table, id, undefined);
    }
    for (const row of new Set(rows).difference(new Set(stored))) {
      const body = encode(table, row as Items[RowTable]);
      this.#bytes += body.length;
      this.#touch(table, row.id, body);
      this.#tables.replace(table, row.id, row as Items[RowTable]);
    }
  }

  #touch(table: AnyTable, id: string, body: Uint8Array | undefined): void {
    const key = `${table}/${id}`;
    if (!this.#touched.has(key) && !isRowTable(table)) this.#objects += 1;
    const { previous } = this.#touched.get(key) ?? { previous: this.#tables.item(table, id) };
    this.#touched.set(key, { table, id, previous, body });
  }
}
