/**
 * The routes as a tree of empty files, in which the proxy looks up each request. So a change of routes needs no reload. Pure.
 * `example.com/api/=SERVICE_ID,10.0.0.5:8080` is the route of `example.com/api`.
 */
import type { ProxyConfig_Route } from '../../base/swarmkit/gen/dispatcher_pb.js';

export type Route = Omit<ProxyConfig_Route, '$typeName'>;

/** Each part of a path costs every request a look into the tree. */
export const deepestPath = 4;
const longestFileName = 255;

export const fileNameOf = (name: string): string => name.replace('*', '_');

/** '' for a service that cannot be served. */
export const upstreamOf = ({ address, port }: Route): string => address && `${address}:${port}`;

/** The Caddyfile has the other routes. None of those is a prefix of one in the tree. */
export function fitsTree({ path }: Route): boolean {
  const parts = path.split('/').slice(1);
  return parts.length <= deepestPath && parts.every(({ length }) => length <= longestFileName);
}

export function treeOf(routes: readonly Route[]): string[] {
  // A name's other paths have no service. They must not go to that of a wildcard.
  const files = new Map(routes.map(({ name }) => [fileNameOf(name), '=,']));
  for (const route of routes.filter(fitsTree))
    files.set(fileNameOf(route.name) + route.path, `=${route.serviceId},${upstreamOf(route)}`);
  return [...files].map(([directory, file]) => `${directory}/${file}`).sort();
}
