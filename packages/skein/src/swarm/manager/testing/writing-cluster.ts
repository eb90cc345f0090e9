/** For tests: stacks whose services write to the same data, in each of its forms. */
import assert from 'node:assert/strict';
import { clone, create } from '@bufbuild/protobuf';
import { newObjectId } from '../../../base/index.ts';
import { declare, skeinLabels } from '../../../base/labels/index.ts';
import { scopePlugin } from '../../../base/swarmkit/features.ts';
import type { Service, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { type ServiceSpec, ServiceSpecSchema } from '../../../base/swarmkit/gen/specs_pb.js';
import {
  PluginDescriptionSchema,
  TaskState,
  UpdateConfig_UpdateOrder,
  UpdateConfigSchema,
} from '../../../base/swarmkit/gen/types_pb.js';
import type { Inventory } from '../../rpc/index.ts';
import { mustWaitFor } from '../../spec/index.ts';
import { orderWarning, undeclaredWriters, writerWarning } from '../control/writer-warnings.ts';
import { claimsIn, Kind } from '../data/claims.ts';
import { serviceName } from '../data/data.ts';
import { isAlive, isWanted, stateOf } from '../model/tasks.ts';
import { serviceOf } from '../placement/planned.ts';
import { TestCluster } from './cluster.ts';
import { type Change, type Options, withVolumes } from './volume-specs.ts';

export interface Form {
  /** @returns the service's name for the data. */
  source(service: string): string;
  readonly mount?: NonNullable<Options['mount']>;
  /** All nodes reach the same files. */
  readonly isRemote?: true;
}

const withOptions = (options: Record<string, string>) => ({ volumeOptions: { driverConfig: { options } } });
const ofPlugin = (name: string) => ({ volumeOptions: { driverConfig: { name } } });

export const forms = {
  'a named volume': { source: () => 'data' },
  'a bind mount': { source: () => '/srv/data' },
  'nested paths': { source: (service) => (service.endsWith('db') ? '/srv/data/' : '/srv/data/base') },
  'volumes that bind one directory': {
    source: (service) => `${service}-data`,
    mount: withOptions({ type: 'none', o: 'bind', device: '/srv/data' }),
  },
  'a block device': { source: () => 'data', mount: withOptions({ type: 'ext4', device: '/dev/sdb' }) },
  'a local plugin': { source: () => 'data', mount: ofPlugin('local-disks') },
  'a global plugin': { source: () => 'data', mount: ofPlugin('global-disks'), isRemote: true },
  NFS: {
    source: (service) => `${service}-data`,
    mount: withOptions({ type: 'nfs', o: 'addr=192.0.2.9,rw', device: ':/data' }),
    isRemote: true,
  },
} as const satisfies Record<string, Form>;

/** The replicas of a file's services. */
export type File = Readonly<Record<string, number>>;

export interface Deployment {
  readonly stack?: string;
  readonly compose?: boolean;
  /** False for Docker's client. */
  readonly records?: boolean;
  /** False for a program that writes the services by itself, or for an earlier release. */
  readonly isSeen?: boolean;
  /** The pause after each service. */
  readonly pauseMs?: number;
  readonly prune?: boolean;
  /** The file's own value of `skein.volumes`. */
  readonly policy?: string;
  readonly change?: Change;
}

const stackLabel = 'com.docker.stack.namespace';
const labelsOf = ({ spec }: Pick<Service, 'spec'>) => spec?.annotations?.labels ?? {};

export const startFirst: Change = (spec) => {
  spec.update = create(UpdateConfigSchema, { order: UpdateConfig_UpdateOrder.START_FIRST, parallelism: 1n });
};

export class WritingCluster extends TestCluster {
  /** Hears of each container that starts, with those that write to the same files. */
  onStart: (task: Task, beside: readonly Task[]) => void = () => {};
  readonly #form: Form;

  constructor(form: Form, nodeIds = ['n1']) {
    super();
    this.#form = form;
    const plugins = (['local', 'global'] as const).flatMap((scope) => [
      { type: 'Volume', name: `${scope}-disks:latest` },
      scopePlugin(`${scope}-disks:latest`, scope),
    ]);
    for (const id of nodeIds)
      this.addNode(id, ({ description }) =>
        description?.engine?.plugins.push(...plugins.map((each) => create(PluginDescriptionSchema, each))),
      );
    this.behaviour = (task) => this.#start(task);
  }

  /** Waits as `ExclusiveSlots` does. A node knows the users of its volumes, but not those of a path. */
  #start(task: Task): TaskState | undefined {
    const running = this.tasks().filter((other) => stateOf(other) === TaskState.RUNNING);
    const here = running.filter(({ nodeId }) => nodeId === task.nodeId);
    const isExclusive = task.expectedVolumes.some((each) => each.isExclusive);
    const blocks = (other: Task): boolean =>
      (other.serviceId === task.serviceId && other.slot === task.slot && (isExclusive || !isWanted(other))) ||
      task.expectedVolumes.some((own) => own.volume === 'data' && mustWaitFor(task, own, other));
    if (here.some(blocks)) return undefined;
    this.onStart(task, this.#form.isRemote ? running : here);
    return TaskState.RUNNING;
  }

  get services(): Service[] {
    return this.store.view((tx) => tx.list('service'));
  }

  id(name: string): string {
    return this.services.find((service) => serviceName(service) === name)?.id ?? assert.fail(`no service ${name}`);
  }

  specOf(name: string, options: Options = {}): ServiceSpec {
    return withVolumes(name, [this.#form.source(name)], { mount: this.#form.mount ?? {}, ...options });
  }

  /** Writes the specs that `stack deploy` would. @returns its warnings. */
  deploy(
    file: File,
    {
      stack = 'shop',
      compose = false,
      records = true,
      isSeen = true,
      pauseMs = 0,
      prune,
      policy,
      change,
    }: Deployment = {},
  ): string {
    const deployed = this.services.filter((service) => labelsOf(service)[stackLabel] === stack);
    const services = Object.keys(file).map((key) => `${stack}_${key}`);
    for (const service of prune ? deployed : [])
      if (!services.includes(serviceName(service))) this.control.removeService(service.id);
    const deploymentId = isSeen && !records ? newObjectId() : undefined;
    const warnings = Object.entries(file).map(([key, replicas]) => {
      const name = `${stack}_${key}`;
      const former = deployed.find((service) => serviceName(service) === name);
      const spec = this.specOf(name, { replicas, change, policy: policy ?? (compose ? 'share' : '') });
      const wanted = { replicas, services, isShareImplied: compose && !policy };
      Object.assign(labelsOf({ spec }), {
        [stackLabel]: stack,
        ...(compose && { [skeinLabels.deployment.key]: '1' }),
        ...(records && {
          [skeinLabels.writers.key]: declare(wanted, former && labelsOf(former), deployed.map(labelsOf)),
        }),
      });
      const warning = former
        ? this.change(name, (stored) => Object.assign(stored, spec), deploymentId)
        : this.create(spec, deploymentId);
      if (pauseMs > 0) this.run(pauseMs, 1_000);
      return warning;
    });
    return warnings.filter(Boolean).join('\n');
  }

  /** @returns the command's warnings. */
  create(spec: ServiceSpec, deploymentId?: string): string {
    const warnings = this.#warnings(spec, deploymentId);
    this.control.createService(spec, deploymentId);
    return warnings;
  }

  /** @returns the command's warnings. */
  change(name: string, change: Change, deploymentId?: string): string {
    const { id, meta, spec: stored } = this.service(this.id(name));
    const spec = clone(ServiceSpecSchema, stored ?? assert.fail());
    change(spec);
    const warnings = this.#warnings(spec, deploymentId);
    this.control.updateService(id, meta?.version?.index ?? 0n, spec, { rollback: 'none', deploymentId });
    return warnings;
  }

  scale(name: string, replicas: number): string {
    return this.change(name, (spec) => Object.assign(spec.mode.value ?? {}, { replicas: BigInt(replicas) }));
  }

  rollBack(name: string): void {
    const { id, meta, spec } = this.service(this.id(name));
    this.control.updateService(id, meta?.version?.index ?? 0n, spec ?? assert.fail(), { rollback: 'previous' });
  }

  #warnings(spec: ServiceSpec, deploymentId: string | undefined): string {
    return this.store.view((tx) => {
      const inventoryOf = (nodeId: string): Inventory => ({
        volumes: claimsIn(tx)
          .ofNode(nodeId)
          .filter(({ kind }) => kind === Kind.LOCAL)
          .map(({ volume }) => ({ name: volume, kind: 'local', options: {}, isEmpty: false, users: [] })),
        arrivals: [],
        freeBytes: 0,
        hasRsync: true,
      });
      const inventories = new Map(tx.list('node').map(({ id }) => [id, inventoryOf(id)]));
      return [
        writerWarning(tx, serviceOf(tx, spec, deploymentId), inventories, this.clock.date()),
        orderWarning(tx, spec),
      ]
        .filter(Boolean)
        .join('\n');
    });
  }

  /** Lets the tasks come to rest. @returns the slots that run, and the reasons of those that wait. */
  settle(): { running: string[]; waiting: string } {
    this.run(30_000, 1_000);
    const wanted = this.tasks().filter((task) => isWanted(task) && isAlive(task));
    return {
      running: this.running()
        .map(({ serviceAnnotations, slot }) => `${serviceAnnotations?.name}.${slot}`)
        .sort(),
      waiting: wanted.flatMap((task) => (stateOf(task) < TaskState.RUNNING ? `${task.status?.err}` : [])).join('\n'),
    };
  }

  /** @returns what the doctor would report. */
  findings(): string[] {
    return this.store
      .view(undeclaredWriters)
      .map(({ slots, where, remedy }) => `${slots.join(' ')} ${where}: ${remedy}`);
  }
}
