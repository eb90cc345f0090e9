/** Gives a container devices of the Container Device Interface, such as GPUs with their libraries. */
import { isCdiName, requestedCdiNames } from '../../../base/index.ts';
import type { HostConfig } from '../types.ts';
import type { CdiEdits } from './cdi-files.ts';
import { mappedDevices } from './devices.ts';
import { inMountOrder } from './mounts.ts';
import type { OciDevice, OciSpec } from './types.ts';

/** @throws SkeinError InvalidArgument */
export function cdiNamesOf({ Devices = [], DeviceRequests = [] }: HostConfig): string[] {
  return [
    ...Devices.map(({ PathOnHost }) => PathOnHost).filter(isCdiName),
    ...DeviceRequests.flatMap(requestedCdiNames),
  ];
}

/** @throws SkeinError InvalidArgument if a device is not described. */
export async function cdiEditsOf(host: HostConfig, directories: readonly string[]): Promise<CdiEdits[]> {
  const names = cdiNamesOf(host);
  if (names.length === 0) return [];
  // Most daemons never need the YAML parser.
  const { cdiEdits } = await import('./cdi-files.ts');
  return await cdiEdits(names, directories);
}

/** @throws SkeinError InvalidArgument if a device is not described, or is missing. */
export async function withCdiDevices(
  spec: OciSpec,
  host: HostConfig,
  directories: readonly string[],
): Promise<OciSpec> {
  const all = await cdiEditsOf(host, directories);
  if (all.length === 0) return spec;
  const edited = structuredClone(spec);
  for (const edits of all) await apply(edited, edits);
  return edited;
}

async function apply(spec: OciSpec, edits: CdiEdits): Promise<void> {
  const { process, linux } = spec;
  process.env = replacing(process.env, edits.env, (variable) => variable.split('=', 1)[0]);
  process.user.additionalGids = replacing(process.user.additionalGids, edits.additionalGids.filter(Boolean), Number);
  for (const node of edits.deviceNodes) {
    const device = await deviceOf(node, spec);
    linux.devices = replacing(linux.devices, [device], ({ path }) => path);
    const { type, major, minor } = device;
    const access = node.permissions || 'rwm';
    if (access !== 'none') linux.resources.devices?.push({ allow: true, type, major, minor, access });
  }
  const mounts = edits.mounts.map(({ hostPath, containerPath, type = 'none', options }) => ({
    source: hostPath,
    destination: containerPath,
    type,
    options,
  }));
  spec.mounts = inMountOrder(replacing(spec.mounts, mounts, ({ destination }) => destination));
  for (const { hookName, ...hook } of edits.hooks)
    spec.hooks = { ...spec.hooks, [hookName]: [...(spec.hooks?.[hookName] ?? []), hook] };
}

function replacing<T>(old: readonly T[], added: readonly T[], keyOf: (item: T) => unknown): T[] {
  const keys = new Set(added.map(keyOf));
  return [...old.filter((item) => !keys.has(keyOf(item))), ...added];
}

/** The file may leave type and numbers to the host's device. The container's user owns the device, unless the file says otherwise. */
async function deviceOf(node: CdiEdits['deviceNodes'][number], { process }: OciSpec): Promise<OciDevice> {
  const { path, hostPath = path, uid = process.user.uid, gid = process.user.gid } = node;
  const isComplete = node.type !== undefined && node.major !== undefined;
  const [found] = isComplete ? [] : await mappedDevices({ PathOnHost: hostPath, PathInContainer: path });
  const { type = found?.type ?? 'c', major = found?.major ?? 0, minor = found?.minor ?? 0 } = node;
  return { path, type, major, minor, fileMode: node.fileMode ?? found?.fileMode ?? 0o666, uid, gid };
}
