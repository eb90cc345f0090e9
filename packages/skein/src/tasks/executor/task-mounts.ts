/** Converts the mounts of a task to those of its container. */

import { type SocketRole, socketRoleOf } from '../../base/containers/host-access.ts';
import { ignoring, invalid } from '../../base/index.ts';
import type { ContainerSpec } from '../../base/swarmkit/gen/specs_pb.js';
import { type Mount, Mount_BindOptions_Propagation, Mount_Type } from '../../base/swarmkit/gen/types_pb.js';
import { isDockerPath, userFiles } from '../../runtime/container/index.ts';
import type { BindOptions, HostConfig, MountSpec, TmpfsOptions, VolumeOptions } from '../../runtime/container/types.ts';
import { expandTemplate, type TemplateContext } from '../../swarm/template/index.ts';

/** @returns the Engine API's `Mount`. @throws SkeinError InvalidArgument for an unsupported type. */
export function mountSpec(mount: Mount, context: TemplateContext): MountSpec {
  const source = expandTemplate('mounts', mount.source, context);
  const common = {
    Target: expandTemplate('mounts', mount.target, context),
    ReadOnly: mount.readOnly,
    ...(source !== '' && { Source: source }),
  };
  switch (mount.type) {
    case Mount_Type.BIND:
      return { ...common, Type: 'bind', BindOptions: bindOptions(mount) };
    case Mount_Type.TMPFS:
      return { ...common, Type: 'tmpfs', TmpfsOptions: tmpfsOptions(mount) };
    case Mount_Type.VOLUME:
      return { ...common, Type: 'volume', VolumeOptions: volumeOptions(mount) };
    default:
      throw invalid(`invalid mount type ${Mount_Type[mount.type]} for ${mount.target}: use bind, tmpfs or volume`);
  }
}

/** @returns the named volumes of a task. One whose template fails was never mounted. */
export const volumeNames = (spec: ContainerSpec | undefined, context: TemplateContext): string[] =>
  (spec?.mounts ?? [])
    .filter(({ type }) => type === Mount_Type.VOLUME)
    .flatMap(({ source }) => ignoring(['InvalidArgument'], () => expandTemplate('mounts', source, context)) || []);

function bindOptions({ bindOptions: options }: Mount): BindOptions {
  const propagation = options?.propagation ?? Mount_BindOptions_Propagation.RPRIVATE;
  return {
    Propagation: Mount_BindOptions_Propagation[propagation]?.toLowerCase() ?? 'rprivate',
    NonRecursive: options?.nonRecursive ?? false,
    CreateMountpoint: options?.createMountpoint ?? false,
    ReadOnlyNonRecursive: options?.readOnlyNonRecursive ?? false,
    ReadOnlyForceRecursive: options?.readOnlyForceRecursive ?? false,
  };
}

function tmpfsOptions({ tmpfsOptions: options }: Mount): TmpfsOptions {
  // swarmkit stores this list of lists as JSON text. dockerd writes `null` if there is none.
  const flags = JSON.parse(options?.options || 'null') as string[][] | null;
  return {
    SizeBytes: Number(options?.sizeBytes ?? 0n),
    // Clients send 0 if the user only gave a size.
    Mode: options?.mode || 0o1777,
    ...(flags && { Options: flags }),
  };
}

function volumeOptions({ volumeOptions: options }: Mount): VolumeOptions {
  const { name = '', options: driverOptions = {} } = options?.driverConfig ?? {};
  return {
    NoCopy: options?.noCopy ?? false,
    Labels: options?.labels ?? {},
    ...(options?.subpath && { Subpath: options.subpath }),
    ...(options?.driverConfig && { DriverConfig: { Name: name, Options: driverOptions } }),
  };
}

/** Checks that the sources of bind mounts exist. @throws SkeinError in swarmkit's words (executor/container: checkMounts). */
export async function checkBindSources(spec: Pick<ContainerSpec, 'mounts'>, context?: TemplateContext): Promise<void> {
  for (const mount of spec.mounts) {
    if (mount.type !== Mount_Type.BIND || mount.bindOptions?.createMountpoint) continue;
    const source = context ? expandTemplate('mounts', mount.source, context) : mount.source;
    // The runtime finds Skein's counterpart of such a path, or reports that it is missing.
    if (!isDockerPath(source) && !(await userFiles.resolve(source)))
      throw invalid(`invalid bind mount source, source path not found: ${source}`);
  }
}

/** Adds the socket of the label skein.socket. */
export function withSocket(
  host: HostConfig,
  { labels }: ContainerSpec,
  pathOf: ((role: SocketRole) => string) | undefined,
): HostConfig {
  const role = socketRoleOf(labels);
  if (role === undefined || pathOf === undefined) return host;
  return {
    ...host,
    Mounts: [...host.Mounts, { Type: 'bind', Source: pathOf(role), Target: '/var/run/docker.sock', ReadOnly: true }],
  };
}
