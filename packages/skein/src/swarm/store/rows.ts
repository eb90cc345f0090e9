/** Skein's own tables. Each is a list of rows. A row's ID is its place in the list, because IDs are stored without encryption. */
import { type DescMessage, fromBinary, type MessageShape, toBinary } from '@bufbuild/protobuf';
import {
  DataPathChangeSchema,
  DataWriterSchema,
  GrantSchema,
  NameRecordSchema,
  NodeDrainSchema,
  RebalanceQueueSchema,
  RestoreSchema,
  RevocationsSchema,
  VolumeClaimSchema,
  VolumeMoveSchema,
} from '../../base/swarmkit/gen/objects_pb.js';
import type { Row, Rows, RowTable } from './types.ts';

export interface RowFormat<Value> {
  encode(value: Value): Uint8Array;
  decode(body: Uint8Array): Value;
}

const message = <Schema extends DescMessage>(schema: Schema): RowFormat<MessageShape<Schema>> => ({
  encode: (value) => toBinary(schema, value),
  decode: (body) => fromBinary(schema, body),
});

const json = <Value>(): RowFormat<Value> => ({
  encode: (value) => Buffer.from(JSON.stringify(value)),
  decode: (body) => JSON.parse(Buffer.from(body).toString()),
});

/** The keys are the tables' names on disk. A later release may add members to a row, but must not change any. */
export const rowFormats: { readonly [T in RowTable]: RowFormat<Rows[T]> } = {
  conversion: json(),
  claim: message(VolumeClaimSchema),
  writer: message(DataWriterSchema),
  grant: message(GrantSchema),
  revocations: message(RevocationsSchema),
  certificate: message(NameRecordSchema),
  acmeAccount: json(),
  event: json(),
  webhook: json(),
  alarms: json(),
  move: message(VolumeMoveSchema),
  drain: message(NodeDrainSchema),
  rebalancing: message(RebalanceQueueSchema),
  dataPathChange: message(DataPathChangeSchema),
  restore: message(RestoreSchema),
};

export const isRowTable = (table: string): table is RowTable => Object.hasOwn(rowFormats, table);

/**
 * @returns rows for `values`, in their order. A stored value keeps its row if it can. Never more rows change than the longer
 * of the two lists has, so a table that fits into one transaction can always be written in one.
 */
export function arrange<T extends RowTable>(stored: readonly Row<T>[], values: readonly Rows[T][]): Row<T>[] {
  const rowOf = new Map(stored.map((row) => [row.value, row]));
  let free = 0;
  const rows = values.map((value) => {
    const known = rowOf.get(value);
    const row = known && Number(known.id) >= free ? known : { id: String(free), value };
    free = Number(row.id) + 1;
    return row;
  });
  const changed = new Set([...new Set(stored).symmetricDifference(new Set(rows))].map(({ id }) => id));
  if (changed.size <= Math.max(stored.length, values.length)) return rows;
  const last = Number(stored.at(-1)?.id);
  return values.map((value, index) => ({ id: stored[index]?.id ?? String(last + 1 + index - stored.length), value }));
}
