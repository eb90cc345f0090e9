/** Finds the route for a request's path and API version. */
import { posix } from 'node:path';
import findMyWay from 'find-my-way';
import { SkeinError } from '../base/index.ts';
import { invalid } from './errors.ts';
import type { Route } from './types.ts';

/** The API versions that Skein speaks: 1.24 to 1.52. */
const lowestVersion = 24;
const highestVersion = 52;
/** For paths without a version. API 1.52 removes fields that such programs read. */
const defaultVersion = 51;
export const apiVersion = `1.${highestVersion}`;
export const minApiVersion = `1.${lowestVersion}`;

/** The parsed URL of a request. */
export interface Target {
  readonly path: string;
  readonly query: URLSearchParams;
  /** Minor number of API 1.x. */
  readonly apiVersion: number;
}

/** @throws SkeinError InvalidArgument in Docker's words for unsupported versions. */
export function parseTarget(url: string): Target {
  const at = url.indexOf('?');
  // A client that takes the engine for a proxy sends the whole URL.
  const whole = (at < 0 ? url : url.slice(0, at)).replace(/^https?:\/\/[^/]*/, '');
  const query = new URLSearchParams(at < 0 ? '' : url.slice(at + 1));
  // dockerd redirects to the clean path.
  const clean = posix.normalize(whole);
  const match = /^\/v((\d+)(?:\.(\d+))?[\d.]*)(\/.*)$/.exec(clean);
  if (match === null) return { path: clean, query, apiVersion: defaultVersion };
  const [, version, major, minor = '0', path] = match;
  const order = compareVersion(Number(major), Number(minor));
  if (order < 0) {
    throw invalid(
      `client version ${version} is too old. Minimum supported API version is ${minApiVersion}, please upgrade your client to a newer version`,
    );
  }
  if (order > 0) {
    throw invalid(`client version ${version} is too new. Maximum supported API version is ${apiVersion}`);
  }
  return { path: path ?? '/', query, apiVersion: Number(minor) };
}

/** @returns -1 if the version is too old, 1 if it is too new, else 0. */
function compareVersion(major: number, minor: number): number {
  if (major < 1 || (major === 1 && minor < lowestVersion)) return -1;
  return major > 1 || minor > highestVersion ? 1 : 0;
}

export interface Router {
  /** @throws SkeinError NotFound `page not found`. */
  find(method: string, path: string): { route: Route; parameters: Record<string, string> };
}

/** Image references in paths may be long. */
const maxParameterLength = 1024;

export function createRouter(routes: readonly Route[]): Router {
  const tree = findMyWay({ maxParamLength: maxParameterLength });
  for (const route of routes) tree.on(route.method, route.path, () => {}, route);
  return {
    find(method, path) {
      const found = isMethod(method) ? tree.find(method, path) : null;
      if (found === null) throw new SkeinError('NotFound', 'page not found');
      const route: Route = found.store;
      const parameters = Object.entries(found.params).flatMap(([name, value]) =>
        value === undefined ? [] : [[name, value] as const],
      );
      return { route, parameters: Object.fromEntries(parameters) };
    },
  };
}

function isMethod(method: string): method is Route['method'] {
  return ['GET', 'POST', 'PUT', 'DELETE', 'HEAD'].includes(method);
}
