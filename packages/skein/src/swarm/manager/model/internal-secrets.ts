/** The swarm's own records. The store encrypts them and backs them up, and the API does not show them. */
import { create } from '@bufbuild/protobuf';
import { newObjectId } from '../../../base/index.ts';
import { SecretSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import type { WriteTransaction } from '../../store/index.ts';

/** @param name has a slash, which users cannot give a secret's name. */
export function putInternal(tx: WriteTransaction, name: string, data: Uint8Array): void {
  const stored = tx.findByName('secret', name);
  const spec = { annotations: { name }, data };
  const secret = create(SecretSchema, { id: stored?.id ?? newObjectId(), meta: stored?.meta, spec, internal: true });
  if (stored) tx.update('secret', secret);
  else tx.create('secret', secret);
}

export function deleteInternal(tx: WriteTransaction, name: string): void {
  const secret = tx.findByName('secret', name);
  if (secret) tx.delete('secret', secret.id);
}
