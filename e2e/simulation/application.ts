/** The services that each run deploys on the network `net`. */
import { create } from '@bufbuild/protobuf';
import { type ServiceSpec, ServiceSpecSchema } from '../../packages/skein/src/base/swarmkit/gen/specs_pb.js';
import {
  Mount_Type,
  PlacementSchema,
  UpdateConfig_FailureAction,
  UpdateConfig_UpdateOrder,
} from '../../packages/skein/src/base/swarmkit/gen/types_pb.js';

export const volume = 'data';
/** The registry has no tag of it. */
export const missingImage = 'broken-tag';
/** It is the same on all hosts, like a disk of a cloud. */
export const [plugin, pluginVolume] = ['disks', 'disk'];

/** `site` has no health check. Its releases listen or crash within this time, or do neither. */
export const slowestStartMs = 20_000;

interface Options {
  readonly mode?: NonNullable<Parameters<typeof create<typeof ServiceSpecSchema>>[1]>['mode'];
  readonly labels?: Record<string, string>;
  readonly container?: object;
  readonly startsFirst?: boolean;
}

export function specOf(
  name: string,
  replicas: number,
  { mode, labels, container, startsFirst }: Options = {},
): ServiceSpec {
  const order = startsFirst ? UpdateConfig_UpdateOrder.START_FIRST : UpdateConfig_UpdateOrder.STOP_FIRST;
  const value = { image: name, ...container };
  return create(ServiceSpecSchema, {
    annotations: { name, labels },
    task: { runtime: { case: 'container', value }, networks: [{ target: 'net' }] },
    mode: mode ?? { case: 'replicated', value: { replicas: BigInt(replicas) } },
    ...(!mode && {
      update: { parallelism: 1n, order, failureAction: UpdateConfig_FailureAction.ROLLBACK },
      rollback: { parallelism: 1n, order },
    }),
  } as ServiceSpec);
}

/** Without a host, it removes the constraint. */
export function tieTo(spec: ServiceSpec, host?: { readonly name: string }): ServiceSpec {
  const constraints = host ? [`node.hostname==${host.name}`] : [];
  Object.assign(spec.task ?? {}, { placement: create(PlacementSchema, { constraints }) });
  return spec;
}

/** It leaves a dead host without its volume. */
export const cache = (): ServiceSpec =>
  specOf('cache', 1, {
    labels: { 'skein.failover': 'fast', 'skein.volumes': 'follow' },
    container: { mounts: [{ type: Mount_Type.VOLUME, source: 'scratch', target: '/data' }] },
  });

/** It leaves the action on failure to the leader. */
function site(startsFirst: boolean): ServiceSpec {
  const spec = specOf('site', 1, { startsFirst, labels: { 'skein.ready': '25s' } });
  Object.assign(spec.update ?? {}, { failureAction: UpdateConfig_FailureAction.PAUSE, lacksFailureAction: true });
  return spec;
}

export const application = (startsFirst: boolean): ServiceSpec[] => [
  // Users never change these two. The tasks of the first one look for the other services.
  specOf('client', 0, { mode: { case: 'global', value: {} } }),
  specOf('steady', 2),
  specOf('web', 3, { startsFirst, container: { healthcheck: { test: ['CMD', 'true'] } } }),
  specOf('db', 1, { container: { mounts: [{ type: Mount_Type.VOLUME, source: volume, target: '/data' }] } }),
  cache(),
  specOf('ledger', 1, {
    startsFirst,
    container: {
      mounts: [
        {
          type: Mount_Type.VOLUME,
          source: pluginVolume,
          target: '/data',
          volumeOptions: { driverConfig: { name: plugin } },
        },
      ],
    },
  }),
  specOf('job', 0, {
    mode: { case: 'replicatedJob', value: { maxConcurrent: 1n, totalCompletions: 1n } },
    labels: { 'skein.schedule': '* * * * *' },
  }),
  site(startsFirst),
];
