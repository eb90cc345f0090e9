/**
 * How 0.5.0 and earlier releases store the rows of Skein's own tables: packed into fields of swarmkit's objects, and into
 * internal secrets. A store keeps this form until it converts itself (ADR 0019). Old backups have it forever.
 */
import { create, fromBinary, toBinary, type UnknownField } from '@bufbuild/protobuf';
import { BinaryReader, BinaryWriter, WireType } from '@bufbuild/protobuf/wire';
import { EmptySchema } from '@bufbuild/protobuf/wkt';
import * as z from 'zod';
import { timelineEntryShape } from '../../base/engine-api/own-answers.ts';
import { newObjectId } from '../../base/index.ts';
import { proxyName } from '../../base/labels/index.ts';
import { type Secret, SecretSchema } from '../../base/swarmkit/gen/objects_pb.js';
import { type RowFormat, rowFormats } from './rows.ts';
import type { ReadTransaction, Rows, RowTable, StoreEvent, Tables, WriteTransaction } from './types.ts';

export type PackedTable = Exclude<RowTable, 'conversion'>;
type Carrier = 'cluster' | 'node' | 'secret';

interface Packing<Value> {
  readonly carrier: Carrier;
  /** So many rows, and the change of their carriers, fit into one transaction. */
  readonly together: number;
  /** @returns the rows in one object of the carrier's table. */
  rowsIn(object: Tables[Carrier]): readonly Value[];
  read(tx: ReadTransaction): readonly Value[];
  /** Afterwards, `read` returns these very values. Those of certificates and drains lose their order. */
  write(tx: WriteTransaction, values: readonly Value[]): void;
}

/** How the fields with these numbers hold rows. The carrier reserves them, so they stay among its unknown fields. */
interface Fields<Value> {
  readonly numbers: readonly number[];
  /** @returns the fields of each row. */
  split(fields: UnknownField[]): UnknownField[][];
  decode(fields: UnknownField[], carrierId: string): Value;
  encode(value: Value): UnknownField[];
}

/** Each row is a message in this field. */
const embedded = <Value>(no: number, format: RowFormat<Value>): Fields<Value> => ({
  numbers: [no],
  split: (fields) => fields.map((field) => [field]),
  decode: ([field]) => format.decode(new BinaryReader(field?.data ?? Uint8Array.of(0)).bytes()),
  encode: (value) => [
    { no, wireType: WireType.LengthDelimited, data: new BinaryWriter().bytes(format.encode(value)).finish() },
  ],
});

/** The only row's own fields are fields of the carrier. */
const spread = <Value>(numbers: readonly number[], format: RowFormat<Value>): Fields<Value> => ({
  numbers,
  split: (fields) => (fields.length > 0 ? [fields] : []),
  decode: ($unknown) => format.decode(toBinary(EmptySchema, { ...create(EmptySchema), $unknown })),
  encode: (value) => fromBinary(EmptySchema, format.encode(value)).$unknown ?? [],
});

function inFields<Value extends object>(
  carrier: 'cluster' | 'node',
  { numbers, split, decode, encode }: Fields<Value>,
  isIn: (value: Value, carrierId: string) => boolean,
): Packing<Value> {
  // Copies of an object share its unknown fields, so a row stays the same object until it changes.
  const decoded = new WeakMap<object, Value>();
  const encoded = new WeakMap<Value, UnknownField[]>();
  const remember = (value: Value, fields: UnknownField[]): void => {
    if (fields[0]) decoded.set(fields[0], value);
    encoded.set(value, fields);
  };
  const rowsIn = ({ id, $unknown = [] }: Tables[Carrier]): Value[] =>
    split($unknown.filter(({ no }) => numbers.includes(no))).map((fields) => {
      const value = (fields[0] && decoded.get(fields[0])) ?? decode(fields, id);
      remember(value, fields);
      return value;
    });
  const fieldsOf = (value: Value): UnknownField[] => {
    const fields = encoded.get(value) ?? encode(value);
    remember(value, fields);
    return fields;
  };
  return {
    carrier,
    together: carrier === 'cluster' ? 6_000 : 10,
    rowsIn,
    read: (tx) => tx.list(carrier).flatMap(rowsIn),
    write(tx, values) {
      for (const object of tx.list(carrier)) {
        const own = values.filter((value) => isIn(value, object.id));
        if (isSameList(rowsIn(object), own)) continue;
        const others = object.$unknown?.filter(({ no }) => !numbers.includes(no)) ?? [];
        tx.update(carrier, { ...object, $unknown: [...others, ...own.flatMap(fieldsOf)] });
      }
    },
  };
}

const inCluster = <Value extends object>(fields: Fields<Value>) => inFields('cluster', fields, () => true);

function drainsInNodes(): Packing<Rows['drain']> {
  const field = embedded(1002, rowFormats.drain);
  const withNodeId: typeof field = {
    ...field,
    decode: (fields, nodeId) => ({ ...field.decode(fields, nodeId), nodeId }),
    encode: (drain) => field.encode({ ...drain, nodeId: '' }),
  };
  return inFields('node', withNodeId, ({ nodeId }, id) => nodeId === id);
}

/** Rows by the rest of their secret's name. */
type Groups<Value> = ReadonlyMap<string, readonly Value[]>;

/** How the secrets whose names have this prefix hold rows. It has a slash, which users cannot give a name. */
interface Secrets<Value> {
  readonly prefix: string;
  /** @returns no rows if the secret cannot be read. It then stays as it is. */
  decode(data: Uint8Array, key: string): Value[];
  encode(values: readonly Value[]): Uint8Array;
  group(values: readonly Value[], stored: Groups<Value>): Groups<Value>;
}

function inSecrets<Value>({ prefix, decode, encode, group }: Secrets<Value>): Packing<Value> {
  const decoded = new WeakMap<Secret, readonly Value[]>();
  const nameOf = ({ spec }: Secret): string => spec?.annotations?.name ?? '';
  const keyOf = (secret: Secret): string => nameOf(secret).slice(prefix.length);
  const rowsIn = (secret: Secret): readonly Value[] =>
    nameOf(secret).startsWith(prefix)
      ? decoded.getOrInsertComputed(secret, () => decode(secret.spec?.data ?? new Uint8Array(), keyOf(secret)))
      : [];
  const groupsIn = (tx: ReadTransaction): Groups<Value> => {
    const secrets = tx.list('secret').filter((secret) => nameOf(secret).startsWith(prefix));
    // Shorter names first, so that numbers are in their order.
    secrets.sort((a, b) => keyOf(a).length - keyOf(b).length || (keyOf(a) < keyOf(b) ? -1 : 1));
    return new Map(secrets.map((secret) => [keyOf(secret), rowsIn(secret)]));
  };
  const put = (tx: WriteTransaction, name: string, values: readonly Value[]): void => {
    const stored = tx.findByName('secret', name);
    const id = stored?.id ?? newObjectId();
    if (values.length === 0) {
      tx.delete('secret', id);
      return;
    }
    const spec = { annotations: { name }, data: encode(values) };
    tx[stored ? 'update' : 'create']('secret', create(SecretSchema, { id, meta: stored?.meta, spec, internal: true }));
    const copy = tx.get('secret', id);
    if (copy) decoded.set(copy, values);
  };
  return {
    carrier: 'secret',
    together: 200,
    rowsIn,
    read: (tx) => [...groupsIn(tx).values()].flat(),
    write(tx, values) {
      const stored = groupsIn(tx);
      const wanted = group(values, stored);
      for (const key of new Set([...stored.keys(), ...wanted.keys()]))
        if (!isSameList(stored.get(key) ?? [], wanted.get(key) ?? [])) put(tx, prefix + key, wanted.get(key) ?? []);
    },
  };
}

/** One secret holds the only row. */
const inSecret = <Value>(name: string, decode: (text: string) => Value[], encode: (value: Value) => string) =>
  inSecrets<Value>({
    prefix: name,
    decode: (data) => decode(Buffer.from(data).toString()),
    encode: (values) => Buffer.from(values.map(encode).join('')),
    group: (values) => new Map([['', values]]),
  });

/** @returns nothing unless the text is JSON of this shape. */
function parsed<Value>(text: string, shape: z.ZodType<Value>): Value[] {
  try {
    const { success, data } = shape.safeParse(JSON.parse(text));
    return success ? [data] : [];
  } catch (error) {
    if (error instanceof SyntaxError) return [];
    throw error;
  }
}

const pageShape = z.array(timelineEntryShape);
const webhookShape = z.looseObject({ address: z.string(), failure: z.string().default('') });
const eventsPerPage = 20;

/** An event stays on its page, so that a new one is a small change. */
function pagesOf<Event>(events: readonly Event[], stored: Groups<Event>): Groups<Event> {
  const pageOf = new Map([...stored].flatMap(([page, all]) => all.map((event) => [event, Number(page)] as const)));
  const pages = new Map<string, Event[]>();
  const isClosed = (key: string): boolean => stored.get(key)?.length === 0 || pages.get(key)?.length === eventsPerPage;
  let page = Number(stored.keys().next().value ?? 1);
  for (const event of events) {
    page = Math.max(page, pageOf.get(event) ?? 0);
    while (isClosed(String(page))) page += 1;
    pages.getOrInsert(String(page), []).push(event);
  }
  return pages;
}

/** The claims come first, so that the later steps of a conversion write a small cluster. */
export const packings: { readonly [T in PackedTable]: Packing<Rows[T]> } = {
  claim: inCluster(embedded(1002, rowFormats.claim)),
  writer: inCluster(embedded(1017, rowFormats.writer)),
  grant: inCluster(embedded(1006, rowFormats.grant)),
  revocations: inCluster(spread([1007, 1008], rowFormats.revocations)),
  move: inCluster(embedded(1003, rowFormats.move)),
  drain: drainsInNodes(),
  rebalancing: inCluster(embedded(1013, rowFormats.rebalancing)),
  dataPathChange: inCluster(embedded(1021, rowFormats.dataPathChange)),
  restore: inCluster(spread([1010, 1014, 1015, 1040, 1041], rowFormats.restore)),
  certificate: inSecrets({
    prefix: `${proxyName}/names/`,
    decode: (data, name) => [{ ...rowFormats.certificate.decode(data), name }],
    encode: (records) => Buffer.concat(records.map((record) => rowFormats.certificate.encode({ ...record, name: '' }))),
    group: (records) => Map.groupBy(records, ({ name }) => name),
  }),
  acmeAccount: inSecret(
    `${proxyName}/account`,
    (key) => [{ key }],
    ({ key }) => key,
  ),
  event: inSecrets({
    prefix: 'skein-timeline/',
    decode: (data) => parsed(Buffer.from(data).toString(), pageShape).flat(),
    encode: (events) => Buffer.from(JSON.stringify(events)),
    group: pagesOf,
  }),
  webhook: inSecret<Rows['webhook']>('skein-alarms/webhook', (text) => parsed(text, webhookShape), JSON.stringify),
  alarms: inSecret<Rows['alarms']>('skein-alarms/state', (text) => parsed(text, z.looseObject({})), JSON.stringify),
};

export const packedTables = Object.keys(packings) as readonly PackedTable[];

export const isSameList = <Value>(one: readonly Value[], other: readonly Value[]): boolean =>
  one.length === other.length && one.every((value, index) => value === other[index]);

/** @returns the events, and those of the rows in their objects. A follower sees all rows of a changed object as new. */
export function withPackedRows(events: readonly StoreEvent[]): readonly StoreEvent[] {
  return [
    ...events,
    ...events
      .filter(({ table }) => table === 'cluster' || table === 'node' || table === 'secret')
      .flatMap(packedEvents),
  ];
}

function packedEvents({ table: carrier, action, object, previous }: StoreEvent): StoreEvent[] {
  return packedTables.flatMap((table) => {
    if (packings[table].carrier !== carrier) return [];
    const rowsIn = (each: unknown) => new Set(each ? packings[table].rowsIn(each as Tables[Carrier]) : []);
    const [before, after] = [rowsIn(previous), rowsIn(action !== 'delete' && object)];
    const rowsOf = (values: Set<unknown>) => [...values].map((value) => ({ id: '', value }) as StoreEvent['object']);
    return [
      ...rowsOf(before.difference(after)).map(
        (row) => ({ action: 'delete', table, object: row, previous: row }) as const,
      ),
      ...rowsOf(after.difference(before)).map(
        (row) => ({ action: 'create', table, object: row, previous: undefined }) as const,
      ),
    ];
  });
}
