import { errorText, rpcInvalid } from '../../../base/index.ts';
import type { Config, Secret, Service } from '../../../base/swarmkit/gen/objects_pb.js';
import type { ConfigSpec, SecretSpec, TaskSpec } from '../../../base/swarmkit/gen/specs_pb.js';
import type { ReadTransaction } from '../../store/index.ts';
import { checkPayloadTemplate } from '../../template/index.ts';
import { isUnfinished, isWanted } from '../model/tasks.ts';
import { get } from './lookup.ts';

/** Differs from dockerd, which accepts any template. Its agents then reject the tasks. @throws RpcError InvalidArgument */
export function checkTemplate(kind: 'secret' | 'config', name: string, spec: SecretSpec | ConfigSpec): void {
  if (spec.templating?.name !== 'golang') return;
  try {
    checkPayloadTemplate(spec.data);
  } catch (error) {
    throw rpcInvalid(`the template of ${kind} ${name} is invalid: ${errorText(error)}`, error);
  }
}

/** Gives the object the labels of `spec`. Nothing else may change. A spec without data keeps the object's. */
export function relabel({ spec: own }: Secret | Config, spec: SecretSpec | ConfigSpec): void {
  const sameData = spec.data.length === 0 || Buffer.compare(spec.data, own?.data ?? new Uint8Array()) === 0;
  if (!own?.annotations || own.annotations.name !== spec.annotations?.name || !sameData)
    throw rpcInvalid('only updates to Labels are allowed');
  own.annotations.labels = { ...spec.annotations.labels };
}

/** @throws RpcError NotFound, or InvalidArgument if a service refers to the object. */
export function refuseUsed(tx: ReadTransaction, kind: 'secret' | 'config', id: string): void {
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
