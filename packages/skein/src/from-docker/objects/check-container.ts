/** Runs the checks with which skeind creates and starts a container. It changes nothing. */
import { existsSync } from 'node:fs';
import { rejectUnsupportedFields } from '../../api/compatibility/reject.ts';
import { containerCreateBody } from '../../api/convert/container-body.ts';
import { standaloneCreate, startIntervalSince } from '../../api/convert/container-create.ts';
import { decodeBody } from '../../api/schema.ts';
import { SkeinError } from '../../base/index.ts';
import { withDefaults } from '../../runtime/container/defaults.ts';
import { cgroupVersion } from '../../runtime/container/host.ts';
import { type ContainerDefaults, cdiEditsOf, validateCreate } from '../../runtime/container/index.ts';
import { checkBindSource } from '../../runtime/container/lifecycle/prepare.ts';
import { type ContainerMount, givenMounts } from '../../runtime/container/mounts/requested.ts';
import { givenDevices } from '../../runtime/container/oci/devices.ts';
import { checkKernelLimits } from '../../runtime/container/oci/kernel-limits.ts';
import { containerRequest } from './container-request.ts';
import type { Container, Inventory, Volume } from './inventory.ts';

/** @param container standalone, or of a task. @throws SkeinError as skeind would. */
export async function requireAcceptable(
  container: Container,
  { containers, volumes }: Pick<Inventory, 'containers' | 'volumes'>,
  defaults: ContainerDefaults,
): Promise<void> {
  const { Name, Image, State } = container;
  const { body, endpoints } = containerRequest(container, containers);
  const request = { ...body, Image, NetworkingConfig: { EndpointsConfig: Object.fromEntries(endpoints) } };
  rejectUnsupportedFields('container create', request);
  const given = standaloneCreate(Name, decodeBody(containerCreateBody, request, 'ContainerCreate'), startIntervalSince);
  const hostConfig = withDefaults(given.hostConfig, defaults);
  validateCreate({ ...given, hostConfig }, defaults);
  await checkKernelLimits(hostConfig, await cgroupVersion());
  // The check would create a missing source of `--volume`. It reads nothing but the mounts.
  const mounts = givenMounts(hostConfig).filter(
    ({ Source = '', BindOptions }) => !BindOptions?.CreateMountpoint || existsSync(Source),
  );
  for (const mount of mounts) if (mount.Type === 'bind') await checkBindSource(mount);
  for (const mount of mounts) requireBoundDirectory(mount, volumes);
  // dockerd also finds GPUs without a CDI file.
  await cdiEditsOf(hostConfig, defaults.cdiDirectories);
  if (State.Running) await givenDevices(hostConfig);
}

/** skeind mounts a container's volumes when it creates it. A check must not mount, so it cannot try those on other hosts. */
function requireBoundDirectory({ Type, Source }: ContainerMount, volumes: readonly Volume[]): void {
  const { o = '', device = '' } = volumes.find(({ Name }) => Type === 'volume' && Name === Source)?.Options ?? {};
  if (/(^|,)r?bind(,|$)/.test(o) && !existsSync(device))
    throw new SkeinError('FailedPrecondition', `volume ${Source} binds ${device}, which does not exist`);
}
