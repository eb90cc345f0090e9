import { clone, create } from '@bufbuild/protobuf';
import { newObjectId, RpcError, rpcInvalid, SkeinError } from '../../../base/index.ts';
import { maxSecretBytes } from '../../../base/input/limited.ts';
import { type Secret, SecretSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import { type SecretSpec, SecretSpecSchema } from '../../../base/swarmkit/gen/specs_pb.js';
import type { ReadTransaction } from '../../store/index.ts';
import { find, get, startFrom } from './lookup.ts';
import { checkFileName } from './names.ts';
import type { ControlOptions } from './options.ts';
import { checkTemplate, refuseUsed, relabel } from './payloads.ts';
import type { Control } from './types.ts';

type SecretControl = Pick<Control, 'createSecret' | 'findSecret' | 'updateSecret' | 'removeSecret'>;

/** API answers never contain a secret's data. */
export function secretControl({ store }: ControlOptions): SecretControl {
  return {
    createSecret: (spec) =>
      store.update((tx) => {
        const name = checkSecretSpec(spec);
        if (tx.findByName('secret', name)) throw new RpcError('AlreadyExists', `secret ${name} already exists`);
        const secret = create(SecretSchema, { id: newObjectId(), spec: clone(SecretSpecSchema, spec) });
        tx.create('secret', secret);
        return withoutData(secret);
      }),
    findSecret: (reference) =>
      store.view((tx) => {
        const secret = visibleSecret(tx, find(tx, 'secret', reference).id);
        if (secret === undefined) throw new SkeinError('NotFound', `secret ${reference} not found`);
        return withoutData(secret);
      }),
    updateSecret: (id, version, spec) =>
      store.update((tx) => {
        const secret = clone(SecretSchema, get(tx, 'secret', id));
        relabel(secret, spec);
        startFrom(secret, version);
        tx.update('secret', secret);
        return withoutData(secret);
      }),
    removeSecret: (id) =>
      store.update((tx) => {
        refuseUsed(tx, 'secret', id);
        tx.delete('secret', id);
      }),
  };
}

/** Internal secrets belong to the swarm itself. */
export function visibleSecret(tx: ReadTransaction, id: string): Secret | undefined {
  const secret = tx.get('secret', id);
  return secret?.internal ? undefined : secret;
}

function withoutData(secret: Secret): Secret {
  const copy = clone(SecretSchema, secret);
  if (copy.spec) copy.spec.data = new Uint8Array();
  return copy;
}

/** @returns the name. */
export function checkSecretSpec(spec: SecretSpec): string {
  const name = checkFileName(spec.annotations);
  if (spec.driver)
    throw new RpcError('Unimplemented', `secret ${name}: secret drivers are not supported; give the secret its data`);
  if (spec.data.length === 0 || spec.data.length >= maxSecretBytes)
    throw rpcInvalid(`secret data must be larger than 0 and less than ${maxSecretBytes} bytes`);
  checkTemplate('secret', name, spec);
  return name;
}
