/** The host's DNS servers, for the parts that choose subnets. */
import { existsSync, readFileSync } from 'node:fs';
import { parseResolvConf } from '../discovery/index.ts';

/** With systemd-resolved, the first file only names a stub on loopback. */
const resolverFiles = ['/etc/resolv.conf', '/run/systemd/resolve/resolv.conf'];

/** @returns the plain addresses of the host's DNS servers, except link-local ones. */
export function hostNameservers(): string[] {
  return resolverFiles
    .filter((file) => existsSync(file))
    .flatMap((file) => parseResolvConf(readFileSync(file, 'utf8')).nameservers)
    .filter((address) => !address.includes('%'));
}
