/** For tests: the forms that a database's files can take, and what can happen to each. */
import { create } from '@bufbuild/protobuf';
import type { Task } from '../../../../base/swarmkit/gen/objects_pb.js';
import type { ServiceSpec } from '../../../../base/swarmkit/gen/specs_pb.js';
import { Mount_VolumeOptionsSchema } from '../../../../base/swarmkit/gen/types_pb.js';
import { nfsOptions } from '../volume-nodes.ts';
import { containerOf } from '../volume-specs.ts';

export interface Form {
  readonly name: string;
  /** The sources of the mounts. Without any, the image declares a volume. */
  readonly sources: readonly string[];
  /** The user has mounted a server's export under these names, on some nodes. */
  readonly isShared?: true;
  /** By default, all but `ask for NFS`. */
  readonly actions?: readonly string[];
}

/** Only plain volumes have an identity, which tells a disk's or a store's past from its present. */
const everyday = [
  ...['power off', 'kill the daemon', 'boot', 'new leader', 'drain', 'activate', 'scale', 'update', 'constrain'],
  ...['remove the service', 'deploy', 'run the job', 'docker run'],
];
const ofCopies = ['move', 'follow the advice', 'rm --node', 'rm what is stale', 'prune', 'remove or join the node'];

const one: Form = { name: 'a volume', sources: ['data'] };
const two: Form = { name: 'two volumes', sources: ['data', 'log'] };
export const forms: readonly Form[] = [
  ...[one, one, one, one, two, two],
  { name: 'a path', sources: ['/srv/data'], actions: everyday },
  { name: "an image's volume", sources: [], actions: [...everyday, ...ofCopies] },
  { name: 'changed options', sources: ['data'], actions: [...everyday, ...ofCopies, 'ask for NFS'] },
  { name: 'a shared volume', sources: ['data'], isShared: true, actions: everyday },
  { name: 'a shared path', sources: ['/mnt/data'], isShared: true, actions: everyday },
];

/** Its label is that of a slot. */
export const imageVolumeOf = ({ serviceId, slot }: Pick<Task, 'serviceId' | 'slot'>): string => `${serviceId}.${slot}`;

export function askForNfs({ task }: ServiceSpec): void {
  for (const mount of containerOf(task).mounts)
    mount.volumeOptions = create(Mount_VolumeOptionsSchema, { driverConfig: { options: nfsOptions } });
}
