/** Finds the plugins that run by themselves, by Docker's rules: a socket, or a file with an address. */
import { readFileSync, statSync } from 'node:fs';
import type { RequestOptions } from 'node:https';
import { extname, join } from 'node:path';
import * as z from 'zod';
import { namesIn } from '../../../base/state/index.ts';
import { goObject } from '../../../base/text/go-json.ts';
import { parse } from '../../registry/manifest.ts';
import type { Endpoint } from './driver.ts';

export interface PluginDirectories {
  readonly sockets: string;
  readonly specs: readonly string[];
}

export const dockerDirectories: PluginDirectories = {
  sockets: '/run/docker/plugins',
  specs: ['/etc/docker/plugins', '/usr/lib/docker/plugins'],
};

const path = z.string().default('');
const specShape = goObject({
  Addr: z.string(),
  TLSConfig: goObject({
    CAFile: path,
    CertFile: path,
    KeyFile: path,
    InsecureSkipVerify: z.boolean().default(false),
  }).optional(),
});

/** @returns the plugins by name. The first place of a name counts. */
export function discover({ sockets, specs }: PluginDirectories): Map<string, Endpoint> {
  const files = [...filesIn(sockets, ['.sock']), ...specs.flatMap((each) => filesIn(each, ['.spec', '.json']))];
  return new Map(files.reverse().map(([name, place]) => [name, { place, address: async () => addressIn(place) }]));
}

/** Each is `NAME.ending` or `NAME/NAME.ending`. */
function filesIn(directory: string, endings: readonly string[]): [name: string, path: string][] {
  return namesIn(directory).flatMap((entry): [string, string][] => {
    const own = extname(entry);
    if (endings.includes(own)) return [[entry.slice(0, -own.length), join(directory, entry)]];
    if (!statSync(join(directory, entry), { throwIfNoEntry: false })?.isDirectory()) return [];
    const inside = namesIn(join(directory, entry)).filter((name) => endings.some((end) => name === entry + end));
    return inside.map((name) => [entry, join(directory, entry, name)]);
  });
}

function addressIn(file: string): RequestOptions {
  if (extname(file) === '.sock') return { socketPath: file };
  const bytes = readFileSync(file);
  const { Addr, TLSConfig: tls } =
    extname(file) === '.json' ? parse(specShape, bytes, file) : { Addr: String(bytes).trim(), TLSConfig: undefined };
  const url = URL.parse(Addr);
  if (url?.protocol === 'unix:') return { socketPath: decodeURIComponent(url.pathname) };
  if (!url || !['tcp:', 'http:', 'https:'].includes(url.protocol))
    throw new Error(`${file} has the address "${Addr}": use unix://, tcp://, http:// or https://`);
  const server = { host: url.hostname.replace(/^\[|\]$/g, ''), port: url.port };
  if (url.protocol !== 'https:') return server;
  const [ca, cert, key] = [tls?.CAFile, tls?.CertFile, tls?.KeyFile].map((each) =>
    each ? readFileSync(each) : undefined,
  );
  return { ...server, protocol: 'https:', ca, cert, key, rejectUnauthorized: !tls?.InsecureSkipVerify };
}
