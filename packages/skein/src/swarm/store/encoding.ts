import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { errorText, SkeinError } from '../../base/index.ts';
import { type NetworkAttachment, type Node, NodeSchema } from '../../base/swarmkit/gen/objects_pb.js';
import { isRowTable, type RowFormat, rowFormats } from './rows.ts';
import { schemaOf } from './tables.ts';
import type { AnyTable, Items, Row, Rows, RowTable, TableName, Tables } from './types.ts';

/** Each attachment as a node with nothing else. A node's next version shares most of its attachments with this one. */
const encodedAttachments = new WeakMap<NetworkAttachment, Uint8Array>();

/** @returns an object as the file and etcd store it. @param object one of the store's own, which never change. */
export function encode(table: AnyTable, object: Items[AnyTable]): Uint8Array {
  if (isRowTable(table)) return (rowFormats[table] as RowFormat<Rows[RowTable]>).encode((object as Row).value);
  if (table !== 'node') return toBinary(schemaOf(table), object as Tables[TableName]);
  const node = object as Node;
  // Protobuf reads concatenated messages as one, and appends their lists.
  return Buffer.concat([toBinary(NodeSchema, { ...node, attachments: [] }), ...node.attachments.map(encodeAttachment)]);
}

function encodeAttachment(attachment: NetworkAttachment): Uint8Array {
  const known = encodedAttachments.get(attachment);
  if (known) return known;
  const body = toBinary(NodeSchema, create(NodeSchema, { attachments: [attachment] }));
  encodedAttachments.set(attachment, body);
  return body;
}

/** @throws SkeinError Internal if the object cannot be read. */
export function decode(table: AnyTable, id: string, body: Uint8Array): Items[AnyTable] {
  try {
    if (isRowTable(table)) return { id, value: rowFormats[table].decode(body) } as Items[RowTable];
    return fromBinary(schemaOf(table), body) as Tables[TableName];
  } catch (cause) {
    throw new SkeinError('Internal', `the ${table} ${id} cannot be read: ${errorText(cause)}`, { cause });
  }
}
