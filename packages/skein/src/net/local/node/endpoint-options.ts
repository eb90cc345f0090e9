/** The driver options of a container's endpoint (`docker run --network name=N,driver-opt=…`). */
import { invalid } from '../../../base/index.ts';

const prefix = 'com.docker.network.endpoint.';
const optionNames = { sysctls: `${prefix}sysctls`, interfaceName: `${prefix}ifname` } as const;
/** IFNAMSIZ - 1. */
const longestName = 15;

export interface EndpointSettings {
  /** Undefined = the network's prefix and a number. */
  readonly interfaceName: string | undefined;
  /** Settings of the interface. `IFNAME` stands for its name. */
  readonly sysctls: readonly { readonly name: string; readonly value: string }[];
}

/** @throws SkeinError InvalidArgument, in Docker's words where Docker has them. */
export function endpointSettings(options: Readonly<Record<string, string>> = {}): EndpointSettings {
  const known: readonly string[] = Object.values(optionNames);
  // Docker passes other options to the driver, and its own drivers ignore them.
  const unknown = Object.entries(options).find(([name]) => name.startsWith(prefix) && !known.includes(name));
  if (unknown !== undefined) {
    throw invalid(`endpoints do not support the driver option ${unknown.join('=')}`);
  }
  const interfaceName = options[optionNames.interfaceName] || undefined;
  if (interfaceName !== undefined) checkInterfaceName(interfaceName);
  return { interfaceName, sysctls: (options[optionNames.sysctls] ?? '').split(',').filter(Boolean).map(parseSysctl) };
}

/** The kernel's rules (dev_valid_name). It would also end the name at a zero byte, and replace `%d` by a number. */
export const isLinkName = (name: string): boolean =>
  /^[^\s/:%\0]+$/.test(name) && Buffer.byteLength(name) <= longestName && !['.', '..', 'all', 'default'].includes(name);

/** @throws SkeinError InvalidArgument unless a container can have an interface of this name. */
export function checkInterfaceName(name: string): void {
  if (isLinkName(name) && name !== 'lo') return;
  throw invalid(`invalid interface name: ${name}`);
}

/** Parses `net.ipv4.conf.IFNAME.log_martians=1`. Docker's client converts names to lower case. */
function parseSysctl(text: string): { name: string; value: string } {
  const [, family, table, setting, value] =
    /^net\.(ipv4|ipv6|mpls)\.([a-z0-9_]+)\.(?:IFNAME|ifname)\.([a-z0-9_]+)=(.+)$/.exec(text) ?? [];
  if (family !== undefined && value !== undefined) return { name: `net/${family}/${table}/IFNAME/${setting}`, value };
  const why = `represent 'net.X.Y.ethN.Z=V' as 'net.X.Y.IFNAME.Z=V', 'X' must be 'ipv4', 'ipv6' or 'mpls'`;
  throw invalid(`unrecognised network interface sysctl '${text}'; ${why}`);
}
