/** The host's DNS settings. */
import { existsSync, readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { hasCode } from '@skein/netlink';
import { errorText, everyTick, type Logger } from '../base/index.ts';
import { parseResolvConf, type ResolvConf } from '../net/discovery/index.ts';
import type { Settings } from './configuration/index.ts';

const hostFile = '/etc/resolv.conf';
/** With systemd-resolved, the host's file only names the stub, and this one has the servers. */
const resolvedFile = '/run/systemd/resolve/resolv.conf';
const resolvedStub = '127.0.0.53';
const followMs = 5_000;

/** @returns the plain addresses of the host's DNS servers, except link-local ones. */
export function hostNameservers(): string[] {
  return [hostFile, resolvedFile]
    .filter((file) => existsSync(file))
    .flatMap((file) => parseResolvConf(readFileSync(file, 'utf8')).nameservers)
    .filter((address) => !address.includes('%'));
}

/** @returns the resolver of containers without one of their own: the host's, with the parts that the settings replace. */
export function resolverOf(settings: Settings): ResolvConf {
  return withSettings(parseResolvConf(readFileSync(hostFile, 'utf8')), settings);
}

/** Calls `changed` when the servers are others. A file without any may be half written, and changes nothing. */
export function followNameservers(read: () => ResolvConf, changed: () => Promise<void>, logger: Logger): Disposable {
  let [known, lastError] = ['', ''];
  const look = async (action: () => Promise<void>): Promise<void> => {
    try {
      const servers = read().nameservers.join();
      if (servers === '' || servers === known) return;
      known = servers;
      await action();
    } catch (cause) {
      const error = errorText(cause);
      if (error !== lastError) logger.warn({ error }, "containers may not use the host's present DNS servers");
      lastError = error;
    }
  };
  void look(async () => undefined);
  return everyTick(followMs, () => void look(changed));
}

/**
 * @returns the resolver of BuildKit's steps. As with dockerd, the servers of systemd-resolved replace its stub, because
 * older versions of BuildKit put Google's servers in the place of one on loopback.
 */
export async function stepResolverOf(settings: Settings, read = readIfPresent): Promise<ResolvConf> {
  const host = parseResolvConf(await read(hostFile));
  const upstream =
    host.nameservers.join() === resolvedStub ? parseResolvConf(await read(resolvedFile)).nameservers : [];
  return withSettings(upstream.length > 0 ? { ...host, nameservers: upstream } : host, settings);
}

const readIfPresent = (path: string): Promise<string> =>
  readFile(path, 'utf8').catch((error: unknown) => {
    if (!hasCode(error, 'ENOENT')) throw error;
    return '';
  });

function withSettings(host: ResolvConf, { dns, 'dns-search': search, 'dns-opts': options }: Settings): ResolvConf {
  return {
    nameservers: dns.length > 0 ? dns : host.nameservers,
    search: search.length > 0 ? search : host.search,
    options: options.length > 0 ? options : host.options,
  };
}
