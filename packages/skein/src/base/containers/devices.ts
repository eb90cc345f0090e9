/** The two ways to name a device: a path of the host, or a name of the Container Device Interface (CDI). */
import { invalid } from '../errors.ts';

/** docs/reference/limits.md lists this. */
const maxGpus = 1_024;

/** @returns whether the text has the form `vendor.com/class=name`. */
export const isCdiName = (text: string): boolean => /^[a-z][\w.-]*\/[a-z][\w.-]*=[a-z0-9][\w.:-]*$/i.test(text);

/** Docker's `DeviceMapping`. */
export type Device = { PathOnHost: string; PathInContainer: string; CgroupPermissions: string };

/** Parses `--device`: `HOST[:CONTAINER][:rwm]`, or a CDI name. @throws SkeinError InvalidArgument */
export function parseDevice(text: string): Device {
  if (isCdiName(text)) return { PathOnHost: text, PathInContainer: text, CgroupPermissions: 'rwm' };
  const [host = '', second = '', third = '', ...more] = text.split(':');
  const isMode = (word: string): boolean => /^[rwm]{1,3}$/.test(word);
  const [inside, mode] = isMode(second) && third === '' ? [host, second] : [second || host, third || 'rwm'];
  if (host === '' || more.length > 0) throw invalid(`invalid device specification: ${text}`);
  if (!isMode(mode)) throw invalid(`bad mode specified: ${mode}`);
  if (!inside.startsWith('/')) throw invalid(`${inside} is not an absolute path`);
  return { PathOnHost: host, PathInContainer: inside, CgroupPermissions: mode };
}

/** Docker's request for devices of a driver, as `--gpus` makes it. */
export interface DeviceRequest {
  Driver: string;
  /** -1 means all. */
  Count: number;
  DeviceIDs: string[];
  /** Alternatives, each with the capabilities that are all needed. */
  Capabilities: string[][];
}

/** @returns the CDI names under which the vendors' tools describe these devices. @throws SkeinError InvalidArgument */
export function requestedCdiNames({ Driver, Count, DeviceIDs, Capabilities }: DeviceRequest): string[] {
  const vendor = Driver || (Capabilities.flat().includes('tpu') ? 'tpu' : 'nvidia');
  if (vendor === 'cdi' && DeviceIDs.length > 0) return DeviceIDs;
  if (vendor !== 'nvidia' && vendor !== 'amd')
    throw invalid(`cannot choose devices of ${vendor}: use the driver cdi, with their names as device IDs`);
  if (DeviceIDs.length > 0 && Count > 0) throw invalid('a count and device IDs conflict: keep one of them');
  if (Count > maxGpus) throw invalid(`count ${Count} is more than ${maxGpus} GPUs`);
  const counted = Count < 0 ? ['all'] : Array.from({ length: Count }, (_none, index) => index);
  return (DeviceIDs.length > 0 ? DeviceIDs : counted).map((id) => `${vendor}.com/gpu=${id}`);
}
