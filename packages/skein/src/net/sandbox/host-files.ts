/** Text of a container's /etc/hosts and /etc/resolv.conf. */
import { readFileSync } from 'node:fs';
import { invalid } from '../../base/index.ts';
import {
  formatResolvConf,
  type HostsFile,
  hostsFile,
  hostsLines,
  type ResolvConf,
  resolvConf,
} from '../discovery/index.ts';
import type { NetworkSettings, StartNetwork } from './types.ts';

type HostFiles = Pick<StartNetwork, 'hosts' | 'resolvConf'>;

/** Placeholder for the host's address in `--add-host` (moby opts: HostGatewayName). */
const hostGatewayName = 'host-gateway';

export interface HostFilesOptions {
  readonly settings: NetworkSettings;
  /** The host's resolver settings. Those of the container have priority. */
  readonly resolver: ResolvConf;
  /** @returns the address for `host-gateway`. */
  readonly hostGateway: () => string;
}

/** For a container that uses Skein's DNS. @param addresses of the container, for its hostname. */
export function sandboxFiles(hostname: string, addresses: readonly string[], options: HostFilesOptions): HostFiles {
  return {
    hosts: hostsFile({ hostname, names: [], addresses, extra: extraHosts(options) }),
    resolvConf: resolvConf(resolverOf(options)),
  };
}

/** For a container without a network. */
export function isolatedFiles(hostname: string, options: HostFilesOptions): HostFiles {
  return { ...sandboxFiles(hostname, [], options), resolvConf: formatResolvConf(resolverOf(options)) };
}

/** For a container in the host's network. */
export function hostNetworkFiles(options: HostFilesOptions): HostFiles {
  return {
    hosts: readFileSync('/etc/hosts', 'utf8') + hostsLines(extraHosts(options)),
    resolvConf: formatResolvConf(resolverOf(options)),
  };
}

/** @returns the container's own resolver settings, completed with those of the host. */
export function resolverOf({ settings: { Dns, DnsSearch, DnsOptions }, resolver }: HostFilesOptions): ResolvConf {
  const orHost = (own: readonly string[] = [], host: readonly string[]) => (own.length > 0 ? own : host);
  return {
    nameservers: orHost(Dns, resolver.nameservers),
    search: orHost(DnsSearch, resolver.search),
    options: orHost(DnsOptions, resolver.options),
  };
}

function extraHosts({ settings, hostGateway }: HostFilesOptions): HostsFile['extra'] {
  return (settings.ExtraHosts ?? []).map((entry) => {
    const at = entry.indexOf(':');
    const [name, address] = [entry.slice(0, at), entry.slice(at + 1)];
    if (at <= 0 || address === '') throw invalid(`invalid extra host "${entry}"`);
    return { address: address === hostGatewayName ? hostGateway() : address, names: [name] };
  });
}
