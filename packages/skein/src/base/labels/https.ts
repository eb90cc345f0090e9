/** Reads the label skein.https, whose items are `NAME[/PATH]:PORT`. */
import { domainToASCII } from 'node:url';
import { quoted } from './problems.ts';
import { listItems } from './table.ts';

/** The name of the proxy's service and of its network. No stack has it, because it lacks `_`. */
export const proxyName = 'skein-https';
export const proxyPorts: readonly number[] = [80, 443];
/** The proxy's answers to challenges have it, so that the doctor can tell them from another server's. */
export const proxyHeader = 'skein-account';
/** In one swarm. Each change sends all of them to every proxy. */
export const mostRoutes = 500;

/** The proxy's configuration takes these values as they are, so the patterns exclude all syntax of a Caddyfile. */
const namePattern = /^(\*\.)?([a-z\d]([a-z\d-]{0,61}[a-z\d])?\.)+[a-z]([a-z\d-]{0,61}[a-z\d])?$/;
const pathPattern = /^(\/(?!\.\.?(\/|$))[\w.~-]+)*$/;
const longestName = 253;
const longestItem = 512;
const lastPort = 65_535;

export interface Route {
  /** In lower case and ASCII. It may begin with `*.`. */
  readonly name: string;
  /** In lower case, because the proxy ignores the case of paths. Empty for all paths. */
  readonly path: string;
  readonly port: number;
}

/** @returns the name as DNS has it, or undefined if the text is not a domain name. */
export function domainOf(text: string): string | undefined {
  // The conversion drops or decodes some characters of ASCII, and would hide a mistake.
  if (text.length > longestName || /[^a-z\d*.\-\P{ASCII}]/iu.test(text)) return undefined;
  const name = domainToASCII(text).replace(/\.$/, '');
  return name.length <= longestName && namePattern.test(name) ? name : undefined;
}

/** @param pattern a name, or `*.NAME` for all names below that one. */
export const coversDomain = (pattern: string, name: string): boolean =>
  pattern.startsWith('*.') ? name.endsWith(pattern.slice(1)) : name === pattern;

export const addressOf = ({ name, path }: Pick<Route, 'name' | 'path'>): string => name + path;

/** @returns the valid items, and the mistakes in the others. */
export function readRoutes(value: string): { routes: Route[]; problems: string[] } {
  const items = listItems(value);
  if (items.length === 0) return { routes: [], problems: ['it is empty: write NAME:PORT, such as example.com:8080'] };
  if (items.length > mostRoutes) return { routes: [], problems: [`it has more than ${mostRoutes} items`] };
  const routes = new Map<string, Route>();
  const problems: string[] = [];
  for (const item of items) {
    const route = readItem(item);
    if (typeof route === 'string') problems.push(`${quoted(item)} ${route}`);
    else if (routes.has(addressOf(route))) problems.push(`it has ${addressOf(route)} twice: remove one`);
    else routes.set(addressOf(route), route);
  }
  return { routes: [...routes.values()], problems };
}

/** @returns the route, or the rest of a sentence about the item. */
function readItem(item: string): Route | string {
  if (item.length > longestItem) return `is longer than ${longestItem} characters`;
  if (/^\w+:\/\//.test(item)) return 'is a URL: write NAME:PORT, such as example.com:8080';
  if (/\s/.test(item)) return 'has a space: separate the items with commas';
  if (/:\d+\//.test(item)) return 'has its path after the port: write NAME/PATH:PORT, such as example.com/api:8080';
  const [, host = '', path = '', port] = /^([^/:]*)(\/[^:]*)?:(\d+)$/.exec(item) ?? [];
  if (port === undefined)
    return 'does not end with the port on which the service listens: write NAME:PORT, such as example.com:8080';
  if (Number(port) < 1 || Number(port) > lastPort) return `has no valid port: use 1 to ${lastPort}`;
  const name = domainOf(host);
  if (name === undefined) return 'does not begin with a domain name, such as example.com';
  const prefix = path.replace(/\/$/, '');
  if (!pathPattern.test(prefix)) return 'has no valid path: use a prefix of letters, digits and "_.~-", such as /api';
  return { name, path: prefix.toLowerCase(), port: Number(port) };
}
