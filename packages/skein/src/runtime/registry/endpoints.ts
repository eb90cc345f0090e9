/** Where to find a registry: mirrors, and whether TLS is required (moby daemon/pkg/registry/service_v2.go). */
import { lookup } from 'node:dns/promises';
import { BlockList, isIP } from 'node:net';
import { defaultDomain } from './references.ts';
import type { RegistrySettings } from './settings.ts';

/** Docker Hub's registry has a different host name than its references. */
const hubHost = 'registry-1.docker.io';

export interface Endpoint {
  /** With a slash at the end, such as `https://registry-1.docker.io/v2/`. */
  readonly url: string;
  /** Asked first, without the user's credentials. Whatever it lacks comes from the next endpoint. */
  readonly isMirror: boolean;
  /** Accepts every certificate. */
  readonly isInsecure: boolean;
}

/** @returns the endpoints for a reference's domain, in the order in which to try them. Pushes skip mirrors. */
export async function endpointsOf(domain: string, settings: RegistrySettings): Promise<Endpoint[]> {
  if (domain !== defaultDomain) return await ownEndpoints(domain, settings);
  const found: Endpoint[] = [];
  for (const { protocol, host, origin, pathname } of settings.mirrors.map((mirror) => new URL(mirror))) {
    const url = `${origin}${pathname.replace(/(\/v2)?\/*$/, '')}/v2/`;
    found.push({
      url,
      isMirror: true,
      isInsecure: protocol === 'http:' || (await isInsecureHost(host, settings.insecure)),
    });
  }
  return [...found, { url: `https://${hubHost}/v2/`, isMirror: false, isInsecure: false }];
}

async function ownEndpoints(host: string, { insecure }: RegistrySettings): Promise<Endpoint[]> {
  const isInsecure = await isInsecureHost(host, insecure);
  const secure = { url: `https://${host}/v2/`, isMirror: false, isInsecure };
  return isInsecure ? [secure, { ...secure, url: `http://${host}/v2/` }] : [secure];
}

/** Registries on this machine need no TLS, as in Docker. */
async function isInsecureHost(hostAndPort: string, insecure: readonly string[]): Promise<boolean> {
  const host = hostAndPort.replace(/:\d+$/, '').replace(/^\[(.*)\]$/, '$1');
  if (insecure.includes(hostAndPort) || insecure.includes(host)) return true;
  const subnets = addressList(['127.0.0.0/8', '::1/128', ...insecure.filter((entry) => entry.includes('/'))]);
  if (host === 'localhost') return true;
  const addresses = isIP(host) ? [host] : await addressesOf(host, insecure);
  return addresses.some((address) => subnets.check(address, isIP(address) === 6 ? 'ipv6' : 'ipv4'));
}

/** Names are only resolved if subnets are to be compared. A proxy may know names that this host does not. */
async function addressesOf(host: string, insecure: readonly string[]): Promise<string[]> {
  if (!insecure.some((entry) => entry.includes('/'))) return [];
  const found = await lookup(host, { all: true }).catch(() => []);
  return found.map(({ address }) => address);
}

/** @param entries addresses and subnets; others are ignored. */
export function addressList(entries: readonly string[]): BlockList {
  const list = new BlockList();
  for (const entry of entries) {
    const [address = '', length] = entry.split('/');
    const version = isIP(address);
    if (version === 0) continue;
    const family = version === 6 ? 'ipv6' : 'ipv4';
    if (length === undefined) list.addAddress(address, family);
    else if (/^\d+$/.test(length) && Number(length) <= (version === 6 ? 128 : 32))
      list.addSubnet(address, Number(length), family);
  }
  return list;
}
