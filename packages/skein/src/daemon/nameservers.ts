/** The host's DNS settings. */
import { existsSync, readFileSync } from 'node:fs';
import { parseResolvConf, type ResolvConf } from '../net/discovery/index.ts';
import type { Settings } from './configuration/index.ts';

/** With systemd-resolved, the first file only names a stub on loopback. */
const resolverFiles = ['/etc/resolv.conf', '/run/systemd/resolve/resolv.conf'];

/** @returns the plain addresses of the host's DNS servers, except link-local ones. */
export function hostNameservers(): string[] {
  return resolverFiles
    .filter((file) => existsSync(file))
    .flatMap((file) => parseResolvConf(readFileSync(file, 'utf8')).nameservers)
    .filter((address) => !address.includes('%'));
}

/** @returns the resolver of containers without one of their own: the host's, with the parts that the settings replace. */
export function resolverOf({ dns, 'dns-search': search, 'dns-opts': options }: Settings): ResolvConf {
  const host = parseResolvConf(readFileSync('/etc/resolv.conf', 'utf8'));
  return {
    nameservers: dns.length > 0 ? dns : host.nameservers,
    search: search.length > 0 ? search : host.search,
    options: options.length > 0 ? options : host.options,
  };
}
