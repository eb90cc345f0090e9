/** Words the change of a service. It names the image and the fields that changed, and never their values. Pure. */

import { isDeepStrictEqual } from 'node:util';
import { type JsonValue, toJson } from '@bufbuild/protobuf';
import { stackLabel } from '../../../base/policy/index.ts';
import type { Service } from '../../../base/swarmkit/gen/objects_pb.js';
import { type ServiceSpec, ServiceSpecSchema } from '../../../base/swarmkit/gen/specs_pb.js';
import { UpdateStatus_UpdateState as UpdateState } from '../../../base/swarmkit/gen/types_pb.js';
import { containerOf } from '../../spec/index.ts';
import type { StoreEvent } from '../../store/index.ts';
import type { Happening } from './book.ts';

type Fields = Readonly<Record<string, JsonValue | undefined>>;

/** swarmkit's names that a user of Docker would not know. */
const fieldNames: Readonly<Record<string, string>> = {
  replicated: 'replicas',
  endpoint: 'ports',
  update: 'updateConfig',
  rollback: 'rollbackConfig',
  restart: 'restartPolicy',
  pullOptions: 'registryLogin',
};

export const stackOf = (labels: Readonly<Record<string, string>> | undefined): string => labels?.[stackLabel] ?? '';

const membersOf = (value: JsonValue | undefined): Fields =>
  typeof value === 'object' && value !== null && !Array.isArray(value) ? value : {};

function fieldsOf(spec: ServiceSpec | undefined): Fields {
  const { annotations, task, ...ofService } = membersOf(spec && toJson(ServiceSpecSchema, spec));
  const { container, ...ofTask } = membersOf(task);
  const { labels: containerLabels, ...ofContainer } = membersOf(container);
  return { ...ofContainer, containerLabels, ...ofTask, ...membersOf(annotations), ...ofService };
}

function changedFields(before: ServiceSpec | undefined, after: ServiceSpec | undefined): string[] {
  const [old, now] = [fieldsOf(before), fieldsOf(after)];
  return Object.keys({ ...old, ...now })
    .filter((name) => !isDeepStrictEqual(old[name], now[name]))
    .map((name) => fieldNames[name] ?? name);
}

const imageOf = ({ spec }: Service): string => containerOf(spec)?.image.replace(/(sha256:\w{12})\w+$/, '$1') ?? '';
const replicasOf = ({ spec }: Service): bigint => (spec?.mode.case === 'replicated' ? spec.mode.value.replicas : 0n);
const isPaused = ({ updateStatus }: Service): boolean =>
  updateStatus?.state === UpdateState.PAUSED || updateStatus?.state === UpdateState.ROLLBACK_PAUSED;
const reasonOf = ({ updateStatus }: Service): string => updateStatus?.message ?? '';

/** @param Who is empty if the swarm itself has made the change. */
export function deploymentOf(event: StoreEvent<'service'>, Who: string): Happening | undefined {
  const { name = '', labels } = event.object.spec?.annotations ?? {};
  const happening = wordsOf(name, event, Who === '');
  return happening && { ...happening, Services: [name], Stack: stackOf(labels), Who };
}

function wordsOf(name: string, event: StoreEvent<'service'>, isAutomatic: boolean): Happening | undefined {
  const { action, object, previous } = event;
  const whole = { Level: 'info', Detail: `image ${imageOf(object)}` } as const;
  if (action === 'delete') return { ...whole, Kind: 'service-removed', Text: `${name} was removed` };
  if (!previous) return { ...whole, Kind: 'service-created', Text: `${name} was created` };
  if (isPaused(object) && !isPaused(previous))
    return { Kind: 'update-paused', Level: 'fail', Text: `the update of ${name} has paused`, Detail: reasonOf(object) };
  return changeOf(name, previous, object, isAutomatic);
}

function changeOf(name: string, before: Service, after: Service, isAutomatic: boolean): Happening | undefined {
  const fields = before.spec === after.spec ? [] : changedFields(before.spec, after.spec);
  if (fields.length === 0) return undefined;
  const image = fields.includes('image') ? `${imageOf(before)} -> ${imageOf(after)}` : imageOf(after);
  const Detail = `image ${image}; changed: ${fields.join(', ')}`;
  if (isRollback(before, after)) {
    const rollback = { Kind: 'service-rolled-back', Level: 'info', Text: `${name} was rolled back`, Detail } as const;
    return isAutomatic ? { ...rollback, Level: 'warn', Detail: `${Detail}; ${reasonOf(after)}` } : rollback;
  }
  if (fields.join() !== 'replicas')
    return { Kind: 'service-updated', Level: 'info', Text: `${name} was updated`, Detail };
  const Text = `${name} was scaled from ${replicasOf(before)} to ${replicasOf(after)}`;
  return { Kind: 'service-scaled', Level: 'info', Text };
}

/** Any other change gives the spec a new version. */
const isRollback = (before: Service, after: Service): boolean =>
  before.previousSpec !== undefined && after.specVersion?.index === before.previousSpecVersion?.index;
