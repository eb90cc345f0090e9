import { create } from '@bufbuild/protobuf';
import { invalid, RpcError, SkeinError } from '../../../base/index.ts';
import type { Node } from '../../../base/swarmkit/gen/objects_pb.js';
import { VersionSchema } from '../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction, TableName, Tables } from '../../store/index.ts';

/**
 * Finds an object by ID, exact name (a node's host name) or unique ID prefix, in this order.
 * @throws SkeinError NotFound, or InvalidArgument if several match.
 */
export function find<T extends TableName>(tx: ReadTransaction, table: T, reference: string): Tables[T] {
  const byId = tx.get(table, reference);
  if (byId) return byId;
  const named = findNamed(tx, table, reference);
  const matches =
    named.length > 0 || reference === '' ? named : tx.list(table).filter(({ id }) => id.startsWith(reference));
  if (matches.length > 1) throw invalid(`${table} ${reference} is ambiguous (${matches.length} matches found)`);
  const [found] = matches;
  if (!found) throw new SkeinError('NotFound', `${table} ${reference} not found`);
  return found;
}

function findNamed<T extends TableName>(tx: ReadTransaction, table: T, name: string): Tables[T][] {
  if (table === 'node')
    return tx.list(table).filter((object) => name !== '' && (object as Node).description?.hostname === name);
  const found = tx.findByName(table, name);
  return found ? [found] : [];
}

/** @returns an object by its ID. @throws RpcError NotFound */
export function get<T extends TableName>(tx: ReadTransaction, table: T, id: string): Tables[T] {
  const found = tx.get(table, id);
  if (!found) throw new RpcError('NotFound', `${table} ${id} not found`);
  return found;
}

/** Sets the version that the user's change is based on. The store rejects it if the object has changed since. */
export function startFrom(object: Tables[TableName], index: bigint): void {
  if (object.meta) object.meta.version = create(VersionSchema, { index });
}
