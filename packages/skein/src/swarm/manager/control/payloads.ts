/** Secrets and configs, which follow the same rules. */

import { clone, create } from '@bufbuild/protobuf';
import { errorText, newObjectId, RpcError, rpcInvalid, SkeinError } from '../../../base/index.ts';
import { maxConfigBytes, maxSecretBytes } from '../../../base/input/limited.ts';
import { ConfigSchema, type Secret, SecretSchema, type Service } from '../../../base/swarmkit/gen/objects_pb.js';
import {
  type ConfigSpec,
  ConfigSpecSchema,
  type SecretSpec,
  SecretSpecSchema,
  type TaskSpec,
} from '../../../base/swarmkit/gen/specs_pb.js';
import type { ReadTransaction, Tables } from '../../store/index.ts';
import { checkPayloadTemplate } from '../../template/index.ts';
import { isUnfinished, isWanted } from '../model/tasks.ts';
import { find, get, startFrom } from './lookup.ts';
import { checkFileName } from './names.ts';
import type { ControlOptions } from './options.ts';
import type { Control } from './types.ts';

type Kind = 'secret' | 'config';
type Spec = SecretSpec | ConfigSpec;
type PayloadControl = Pick<Control, `${'create' | 'find' | 'update' | 'remove'}${Capitalize<Kind>}`>;

const maxBytes: Readonly<Record<Kind, number>> = { secret: maxSecretBytes, config: maxConfigBytes };

/** API answers never contain a secret's data. */
export function payloadControl({ store }: ControlOptions): PayloadControl {
  const add = <K extends Kind>(kind: K, spec: Spec, object: Tables[K]): Tables[K] =>
    store.update((tx) => {
      const name = checkPayloadSpec(kind, spec);
      if (tx.findByName(kind, name)) throw new RpcError('AlreadyExists', `${kind} ${name} already exists`);
      tx.create(kind, object);
      return object;
    });
  const update = <K extends Kind>(kind: K, id: string, version: bigint, spec: Spec): Tables[K] =>
    store.update((tx) => {
      const object = structuredClone(get(tx, kind, id));
      relabel(object, spec);
      startFrom(object, version);
      tx.update(kind, object);
      return object;
    });
  const remove = (kind: Kind, id: string): void =>
    store.update((tx) => {
      refuseUsed(tx, kind, id);
      tx.delete(kind, id);
    });
  return {
    createSecret: (spec) =>
      withoutData(
        add('secret', spec, create(SecretSchema, { id: newObjectId(), spec: clone(SecretSpecSchema, spec) })),
      ),
    createConfig: (spec) =>
      add('config', spec, create(ConfigSchema, { id: newObjectId(), spec: clone(ConfigSpecSchema, spec) })),
    findSecret: (reference) => {
      const secret = store.view((tx) => visibleSecret(tx, find(tx, 'secret', reference).id));
      if (secret === undefined) throw new SkeinError('NotFound', `secret ${reference} not found`);
      return withoutData(secret);
    },
    findConfig: (reference) => store.view((tx) => find(tx, 'config', reference)),
    updateSecret: (id, version, spec) => withoutData(update('secret', id, version, spec)),
    updateConfig: (id, version, spec) => update('config', id, version, spec),
    removeSecret: (id) => remove('secret', id),
    removeConfig: (id) => remove('config', id),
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
export function checkPayloadSpec(kind: Kind, spec: Spec): string {
  const name = checkFileName(spec.annotations);
  if ('driver' in spec && spec.driver)
    throw new RpcError('Unimplemented', `secret ${name}: secret drivers are not supported; give the secret its data`);
  if (spec.data.length === 0 || spec.data.length >= maxBytes[kind])
    throw rpcInvalid(`${kind} data must be larger than 0 and less than ${maxBytes[kind]} bytes`);
  checkTemplate(kind, name, spec);
  return name;
}

/** Differs from dockerd, which accepts any template. Its agents then reject the tasks. @throws RpcError InvalidArgument */
function checkTemplate(kind: Kind, name: string, spec: Spec): void {
  if (spec.templating?.name !== 'golang') return;
  try {
    checkPayloadTemplate(spec.data);
  } catch (error) {
    throw rpcInvalid(`the template of ${kind} ${name} is invalid: ${errorText(error)}`, error);
  }
}

/** Gives the object the labels of `spec`. Nothing else may change. A spec without data keeps the object's. */
function relabel({ spec: own }: Tables[Kind], spec: Spec): void {
  const sameData = spec.data.length === 0 || Buffer.compare(spec.data, own?.data ?? new Uint8Array()) === 0;
  if (!own?.annotations || own.annotations.name !== spec.annotations?.name || !sameData)
    throw rpcInvalid('only updates to Labels are allowed');
  own.annotations.labels = { ...spec.annotations.labels };
}

/** @throws RpcError NotFound, or InvalidArgument if a service refers to the object. */
function refuseUsed(tx: ReadTransaction, kind: Kind, id: string): void {
  const name = get(tx, kind, id).spec?.annotations?.name;
  const refers = (spec: TaskSpec | undefined): boolean => {
    const runtime = spec?.runtime;
    if (runtime?.case !== 'container') return false;
    const { secrets, configs } = runtime.value;
    return kind === 'secret'
      ? secrets.some(({ secretId }) => secretId === id)
      : configs.some(({ configId }) => configId === id);
  };
  // Until an update has worked, tasks restart with their own spec, and a rollback may need the previous one.
  const earlier = (service: Service) =>
    isUnfinished(service) || service.updateStatus?.isRefused
      ? [
          service.previousSpec?.task,
          ...tx
            .tasksByService(service.id)
            .filter(isWanted)
            .map(({ spec }) => spec),
        ]
      : [];
  const users = tx.list('service').filter((service) => [service.spec?.task, ...earlier(service)].some(refers));
  if (users.length === 0) return;
  const names = users.map(({ spec }) => spec?.annotations?.name).join(', ');
  throw rpcInvalid(`${kind} '${name}' is in use by the following service${users.length > 1 ? 's' : ''}: ${names}`);
}
