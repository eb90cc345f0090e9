/** The mounts that the role `deploy` may ask for. The node then checks who owns an existing volume. */
import type * as api from '../../base/engine-api/index.ts';
import type { ServiceSpec } from '../../base/swarmkit/gen/specs_pb.js';
import { containerOf, volumeSources } from '../../swarm/spec/index.ts';
import type { ReadTransaction } from '../../swarm/store/index.ts';
import { type DeployRole, refusal } from './roles.ts';
import { isNameOf, isOwn, stackLabel } from './stack-owner.ts';

/** @throws SkeinError PermissionDenied */
export function checkMount(tx: ReadTransaction, role: DeployRole, spec: ServiceSpec, mount: api.Mount): void {
  const { Type, Source, VolumeOptions } = mount;
  if (Type === 'bind' && isTimeZone(mount)) return;
  if (Type !== 'volume' && Type !== 'tmpfs') {
    const remedy = /^\/etc\/(localtime|timezone)$/.test(Source ?? '')
      ? 'set the variable TZ, or mount /etc/localtime read-only'
      : 'use a volume or a config';
    throw refusal(role, `mount the ${Type || 'bind'} ${Source}: ${remedy}`);
  }
  const driver = VolumeOptions?.DriverConfig?.Name || 'local';
  if (driver !== 'local') throw refusal(role, `use the volume driver ${driver}`);
  if (!Source || role.Volumes?.includes(Source)) return;
  const stack = spec.annotations?.labels[stackLabel] ?? '';
  const name = sampleOf(Source, spec);
  // Another stack's task would take the volume for its own. A backup job mounts it without such a label.
  const isForeign = tx.list('service').some(({ spec: other }) =>
    containerOf(other)?.mounts.some(({ source, volumeOptions }) => {
      const labels = volumeOptions?.labels ?? {};
      return stackLabel in labels && !isOwn(role, labels) && sampleOf(source, other) === name;
    }),
  );
  if (!/^[\w.-]+$/.test(name) || !isNameOf(tx, stack, name))
    throw refusal(role, `mount the volume ${Source}: let its name begin with ${stack}_, or grant it with --volume`);
  if (isForeign && !isMounted(tx, spec, Source))
    throw refusal(role, `mount the volume ${Source}, which another stack declares as its own: grant it with --volume`);
}

/** Another stack may declare a volume later. That must not stop the stack's deployments. */
function isMounted(tx: ReadTransaction, spec: ServiceSpec, source: string): boolean {
  return volumeSources(tx.findByName('service', spec.annotations?.name ?? '')?.spec).includes(source);
}

/** Many hosts lack /etc/timezone, and a directory in its place would break their package tzdata. */
function isTimeZone({ Source, ReadOnly, BindOptions }: api.Mount): boolean {
  const isFile = Source === '/etc/localtime' || (Source === '/etc/timezone' && !BindOptions?.CreateMountpoint);
  return isFile && ReadOnly === true && (BindOptions?.Propagation || 'rprivate') === 'rprivate';
}

/** @returns a name that the source may yield. Other templates stay, because they could yield any name. */
function sampleOf(source: string, spec: ServiceSpec | undefined): string {
  return source
    .replace(/\{\{ *\.(Service|Task)\.Name *\}\}/g, () => spec?.annotations?.name ?? '')
    .replace(/\{\{ *\.(Task\.Slot|(Service|Task|Node)\.ID|Node\.Hostname) *\}\}/g, '1');
}
