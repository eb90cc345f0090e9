/** The swarm's objects between their encoded form and `SwarmObjects`. */
import { fromBinary, toBinary } from '@bufbuild/protobuf';
import { schemaOf, type TableName, type Tables, tableNames } from '../../swarm/store/index.ts';
import type { SwarmObjects } from './state.ts';

/** @param list returns the objects of a table. */
export function objectsOf(list: <T extends TableName>(table: T) => readonly Tables[T][]): SwarmObjects {
  return {
    clusters: list('cluster'),
    nodes: list('node'),
    services: list('service'),
    tasks: list('task'),
    networks: list('network'),
    secrets: list('secret'),
    configs: list('config'),
  };
}

/** @returns the objects of each kind in the order of their creation, which Skein's lists keep. */
export function decodeObjects(bodies: (table: TableName) => readonly Uint8Array[]): SwarmObjects {
  const created = ({ meta }: Tables[TableName]): bigint =>
    (meta?.createdAt?.seconds ?? 0n) * 1_000_000_000n + BigInt(meta?.createdAt?.nanos ?? 0);
  return objectsOf(<T extends TableName>(table: T) =>
    bodies(table)
      .map((body) => fromBinary(schemaOf(table), body) as Tables[T])
      .sort((a, b) => Number(created(a) - created(b))),
  );
}

export function encodeObjects(objects: SwarmObjects): { table: TableName; id: string; body: Uint8Array }[] {
  return tableNames.flatMap((table) =>
    objects[`${table}s`].map((object) => ({ table, id: object.id, body: toBinary(schemaOf(table), object) })),
  );
}
