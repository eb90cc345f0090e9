import { clone, create } from '@bufbuild/protobuf';
import { NetworkAttachmentSchema, type Node } from '../../base/swarmkit/gen/objects_pb.js';
import { schemaOf } from './tables.ts';
import type { TableName, Tables } from './types.ts';

/**
 * @returns the store's own copy of an object. Stored objects never change, so the copy shares the fields and the node's
 * attachments that the caller took over from `stored`, as in `{ ...stored, status }`.
 */
export function copyOf<T extends TableName>(table: T, object: Tables[T], stored: Tables[T] | undefined): Tables[T] {
  const schema = schemaOf(table);
  if (!stored) return clone(schema, object) as Tables[T];
  const changed: Partial<Tables[T]> = {};
  const shared: Partial<Tables[T]> = {};
  for (const key of Object.keys(object) as (keyof Tables[T])[])
    if (object[key] !== undefined) (object[key] === stored[key] ? shared : changed)[key] = object[key];
  if ('attachments' in changed) {
    Object.assign(shared, { attachments: copyAttachments(object as Node, stored as Node) });
    Object.assign(changed, { attachments: [] });
  }
  return Object.assign(clone(schema, Object.assign(create(schema), changed)), shared) as Tables[T];
}

function copyAttachments({ attachments }: Node, stored: Node): Node['attachments'] {
  const known = new Set(stored.attachments);
  return attachments.map((attachment) =>
    known.has(attachment) ? attachment : clone(NetworkAttachmentSchema, attachment),
  );
}
