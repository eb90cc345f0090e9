import type { DescMessage } from '@bufbuild/protobuf';
import type { GenMessage } from '@bufbuild/protobuf/codegenv2';
import {
  ClusterSchema,
  ConfigSchema,
  type NetworkAttachment,
  NetworkSchema,
  type Node,
  NodeSchema,
  SecretSchema,
  type Service,
  ServiceSchema,
  type Task,
  TaskSchema,
} from '../../base/swarmkit/gen/objects_pb.js';
import { TaskState } from '../../base/swarmkit/gen/types_pb.js';
import { taskNameOf } from '../template/index.ts';
import { isConverted } from './conversion.ts';
import { isSameList, type PackedTable, packedTables, packings } from './packed.ts';
import { isRowTable } from './rows.ts';
import type {
  AnyTable,
  AttachedTable,
  Items,
  ReadTransaction,
  Row,
  Rows,
  RowTable,
  TableName,
  Tables,
} from './types.ts';

/** The message type of each table. The keys are the tables' names on disk. */
const schemas: { readonly [T in TableName]: GenMessage<Tables[T]> } = {
  cluster: ClusterSchema,
  node: NodeSchema,
  service: ServiceSchema,
  task: TaskSchema,
  network: NetworkSchema,
  secret: SecretSchema,
  config: ConfigSchema,
};

export const tableNames = Object.keys(schemas) as readonly TableName[];
/** 0.5.0 knows only these. */
export const isSwarmkitTable = (table: string): table is TableName => Object.hasOwn(schemas, table);
/** The others are tables of a later release, which the store only keeps. */
export const isKnownTable = (table: string): table is AnyTable => isSwarmkitTable(table) || isRowTable(table);

/** Tables with unique names, compared without case (swarmkit manager/state/store). */
const uniqueNames: ReadonlySet<TableName> = new Set(['cluster', 'service', 'network', 'secret', 'config']);

/** @returns the message descriptor of a table, for encoding. */
export function schemaOf(table: TableName): DescMessage {
  return schemas[table];
}

/** @returns the name by which an object is found. */
export function objectName<T extends TableName>(table: T, object: Tables[T]): string {
  if (table === 'task') return taskNameOf(object as Task);
  return (object as Tables[Exclude<TableName, 'task'>]).spec?.annotations?.name ?? '';
}

/** Finds the IDs of objects by their keys. It skips empty keys. BOUNDED by the objects of its table. */
class Index<O extends { id: string }> {
  readonly #keysOf: (object: O) => readonly string[];
  readonly #ids = new Map<string, Set<string>>();

  constructor(keysOf: (object: O) => readonly string[]) {
    this.#keysOf = keysOf;
  }

  keys(): string[] {
    return [...this.#ids.keys()];
  }

  ids(key: string): Iterable<string> {
    return this.#ids.get(key) ?? [];
  }

  /** Updates the index after an object changed. The object keeps its place under the keys that stay. */
  move(id: string, previous: O | undefined, object: O | undefined): void {
    const [from, to] = [previous ? this.#keysOf(previous) : [], object ? this.#keysOf(object) : []];
    const onlyGrew = from.every((key, place) => key === to[place]);
    if (!onlyGrew) for (const key of new Set(from).difference(new Set(to))) this.#remove(key, id);
    for (const key of onlyGrew ? to.slice(from.length) : to)
      if (key !== '') this.#ids.set(key, (this.#ids.get(key) ?? new Set<string>()).add(id));
  }

  #remove(key: string, id: string): void {
    const ids = this.#ids.get(key);
    if (ids?.delete(id) && ids.size === 0) this.#ids.delete(key);
  }
}

const networkIdsOf = (attachments: readonly NetworkAttachment[]): string[] =>
  attachments.map(({ network }) => network?.id ?? '');

const unassigned = 'unassigned';

/** One table in memory with its indexes. */
class Table<O extends { id: string }> {
  readonly objects = new Map<string, O>();
  readonly names: Index<O>;
  readonly #indexes: readonly Index<O>[];

  constructor(nameOf: (object: O) => string, ...more: readonly Index<O>[]) {
    this.names = new Index((object) => [nameOf(object).toLowerCase()]);
    this.#indexes = [this.names, ...more];
  }

  /** Stores `object` under its ID, or removes the object with that ID. */
  replace(id: string, object: O | undefined): void {
    const previous = this.objects.get(id);
    for (const index of this.#indexes) index.move(id, previous, object);
    if (object) this.objects.set(id, object);
    else this.objects.delete(id);
  }

  find(ids: Iterable<string>): O[] {
    const found: O[] = [];
    for (const id of ids) {
      const object = this.objects.get(id);
      if (object) found.push(object);
    }
    return found;
  }
}

/** One of Skein's own tables in memory. */
class RowList {
  readonly byId = new Map<string, Row>();
  /** The table's values, the packed ones among them. */
  values: readonly Rows[RowTable][] = [];
  isStale = true;
}

/** All tables in memory: the read side of the store. */
export class MemoryTables implements ReadTransaction {
  readonly #byNode = new Index<Task>((task) => [task.nodeId]);
  readonly #byService = new Index<Task>((task) => [task.serviceId]);
  readonly #byProgress = new Index<Task>(({ status }) =>
    (status?.state ?? TaskState.NEW) < TaskState.ASSIGNED ? [unassigned] : [],
  );
  readonly #byNetwork = {
    node: new Index<Node>(({ attachments }) => networkIdsOf(attachments)),
    service: new Index<Service>(({ endpoint }) => endpoint?.virtualIps.map(({ networkId }) => networkId) ?? []),
    task: new Index<Task>(({ networks }) => networkIdsOf(networks)),
  };
  readonly #tables: { readonly [T in TableName]: Table<Tables[T]> } = {
    cluster: new Table((object) => objectName('cluster', object)),
    node: new Table((object) => objectName('node', object), this.#byNetwork.node),
    service: new Table((object) => objectName('service', object), this.#byNetwork.service),
    task: new Table(taskNameOf, this.#byNode, this.#byService, this.#byProgress, this.#byNetwork.task),
    network: new Table((object) => objectName('network', object)),
    secret: new Table((object) => objectName('secret', object)),
    config: new Table((object) => objectName('config', object)),
  };
  readonly #lists = new Map<RowTable, RowList>();

  get<T extends TableName>(table: T, id: string): Tables[T] | undefined {
    return this.#table(table).objects.get(id);
  }

  findByName<T extends TableName>(table: T, name: string): Tables[T] | undefined {
    return this.#table(table).find(this.#table(table).names.ids(name.toLowerCase()))[0];
  }

  list<T extends TableName>(table: T): Tables[T][] {
    return [...this.#table(table).objects.values()];
  }

  tasksByNode(nodeId: string): Task[] {
    return this.#tables.task.find(this.#byNode.ids(nodeId));
  }

  tasksByService(serviceId: string): Task[] {
    return this.#tables.task.find(this.#byService.ids(serviceId));
  }

  unassignedTasks(): Task[] {
    return this.#tables.task.find(this.#byProgress.ids(unassigned));
  }

  onNetwork<T extends AttachedTable>(table: T, networkId: string): Tables[T][] {
    return this.#table(table).find(this.#byNetwork[table].ids(networkId));
  }

  networksInUse(table: AttachedTable): string[] {
    return this.#byNetwork[table].keys();
  }

  rows<T extends RowTable>(table: T): readonly Rows[T][] {
    const list = this.#list(table);
    if (list.isStale) {
      const packed = table === 'conversion' || isConverted(this) ? [] : packings[table as PackedTable].read(this);
      // A conversion moves the first rows first.
      const values = [...this.storedRows(table).map(({ value }) => value), ...packed];
      if (!isSameList(values, list.values)) list.values = values;
      list.isStale = false;
    }
    return list.values as readonly Rows[T][];
  }

  /** @returns the rows that are not packed, in their order. */
  storedRows<T extends RowTable>(table: T): Row<T>[] {
    return [...this.#list(table).byId.values()].sort((a, b) => Number(a.id) - Number(b.id)) as Row<T>[];
  }

  item(table: AnyTable, id: string): Items[AnyTable] | undefined {
    return isRowTable(table) ? (this.#list(table).byId.get(id) as Items[AnyTable]) : this.get(table, id);
  }

  /** Stores the object or row, or removes it if `item` is undefined. */
  replace(table: AnyTable, id: string, item: Items[AnyTable] | undefined): void {
    if (isRowTable(table)) {
      const list = this.#list(table);
      if (item) list.byId.set(id, item as Row);
      else list.byId.delete(id);
      list.isStale = true;
    } else this.#table(table).replace(id, item as Tables[TableName] | undefined);
    for (const packed of packedTables)
      if (table === 'conversion' || (table === packings[packed].carrier && !isConverted(this)))
        this.#list(packed).isStale = true;
  }

  /** @returns another object with the same name, in a table whose names are unique. */
  namesake<T extends TableName>(table: T, object: Tables[T]): Tables[T] | undefined {
    if (!uniqueNames.has(table)) return undefined;
    const found = this.findByName(table, objectName(table, object));
    return found && found.id !== object.id ? found : undefined;
  }

  #list(table: RowTable): RowList {
    return this.#lists.getOrInsertComputed(table, () => new RowList());
  }

  #table<T extends TableName>(table: T): Table<Tables[T]> {
    return this.#tables[table] as Table<Tables[T]>;
  }
}
