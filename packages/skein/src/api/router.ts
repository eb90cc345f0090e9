/** Finds the route for a request's path and API version. */
import findMyWay from 'find-my-way';
import { SkeinError } from '../base/index.ts';
import { invalid } from './errors.ts';
import type { Route } from './types.ts';
import type { RequestUrl } from './url.ts';

/** The API versions that Skein speaks: 1.24 to 1.52. */
const lowestVersion = 24;
const highestVersion = 52;
/** For paths without a version. API 1.52 removes fields that such programs read. */
const defaultVersion = 51;
export const apiVersion = `1.${highestVersion}`;
export const minApiVersion = `1.${lowestVersion}`;

/** The route and the API version of a request. */
export interface Target {
  readonly route: Route;
  /** Decoded, and without the version. */
  readonly path: string;
  readonly parameters: Record<string, string>;
  /** Minor number of API 1.x. */
  readonly apiVersion: number;
}

const versionPrefix = /^\/v([\d.]+)(?=\/)/;

export const withoutVersion = (path: string): string => path.replace(versionPrefix, '');

/** @throws SkeinError InvalidArgument in Docker's words for unsupported versions. */
function versionOf(path: string): number {
  const version = versionPrefix.exec(path)?.[1];
  if (version === undefined) return defaultVersion;
  const [major = 0, minor = 0] = version.split('.').map(Number);
  const order = compareVersion(major, minor);
  if (order < 0) {
    throw invalid(
      `client version ${version} is too old. Minimum supported API version is ${minApiVersion}, please upgrade your client to a newer version`,
    );
  }
  if (order > 0) {
    throw invalid(`client version ${version} is too new. Maximum supported API version is ${apiVersion}`);
  }
  return minor;
}

/** @returns -1 if the version is too old, 1 if it is too new, else 0. */
function compareVersion(major: number, minor: number): number {
  if (major < 1 || (major === 1 && minor < lowestVersion)) return -1;
  return major > 1 || minor > highestVersion ? 1 : 0;
}

export interface Router {
  /** @throws SkeinError NotFound `page not found`; InvalidArgument for an unsupported version. */
  find(method: string, url: RequestUrl & { kind: 'clean' }): Target;
}

/** Image references in paths may be long. */
const maxParameterLength = 1024;

export function createRouter(routes: readonly Route[]): Router {
  const tree = findMyWay({ maxParamLength: maxParameterLength });
  for (const route of routes) tree.on(route.method, route.path, () => {}, route);
  // The tree decodes by itself, and would end a path at "#" or "?".
  const lookUp = (method: string, segments: readonly string[]) =>
    isMethod(method) ? tree.find(method, withoutVersion(segments.map(encodeURIComponent).join('/'))) : null;
  return {
    find(method, { path, segments }) {
      // As in dockerd, "%2F" separates like a slash, but a name may contain one as well.
      const found = lookUp(method, path.split('/')) ?? lookUp(method, segments);
      if (found === null) throw new SkeinError('NotFound', 'page not found');
      const route: Route = found.store;
      const parameters = Object.entries(found.params).flatMap(([name, value]) =>
        value === undefined ? [] : [[name, value] as const],
      );
      return {
        route,
        path: withoutVersion(path),
        parameters: Object.fromEntries(parameters),
        apiVersion: versionOf(path),
      };
    },
  };
}

function isMethod(method: string): method is Route['method'] {
  return ['GET', 'POST', 'PUT', 'DELETE', 'HEAD'].includes(method);
}
