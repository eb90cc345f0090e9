/** The fields that API 1.52 removes from answers (moby api/docs/CHANGELOG.md). */
import { isObject } from '../json.ts';
import type { Route } from '../types.ts';

export const api52 = 52;

/** Member → whether it is removed always or if it is empty, or the same for its own members. */
interface Removals {
  readonly [member: string]: 'always' | 'empty' | Removals;
}

const all = (when: 'always' | 'empty', members: string): Removals =>
  Object.fromEntries(members.split(/\s+/).map((member) => [member, when]));

/** By the path of a GET route. */
const removals: Readonly<Record<string, Removals>> = {
  '/info': { KernelMemoryTCP: 'always' },
  '/containers/:id/json': {
    Config: { OnBuild: 'empty' },
    HostConfig: { KernelMemoryTCP: 'always' },
    NetworkSettings: all(
      'always',
      `Bridge HairpinMode LinkLocalIPv6Address LinkLocalIPv6PrefixLen SecondaryIPAddresses SecondaryIPv6Addresses EndpointID
       Gateway GlobalIPv6Address GlobalIPv6PrefixLen IPAddress IPPrefixLen IPv6Gateway MacAddress`,
    ),
  },
  '/images/*': {
    ...all('empty', 'Parent Comment DockerVersion Author'),
    ...all('always', 'Container ContainerConfig VirtualSize'),
    Config: {
      ...all('empty', 'Cmd Entrypoint Env Labels OnBuild User Volumes WorkingDir'),
      ...all('always', 'Hostname Domainname AttachStdin AttachStdout AttachStderr Tty OpenStdin StdinOnce Image'),
    },
  },
};

/** @returns the route, without the removed fields in its answers to clients of API 1.52. */
export function withRemovals(route: Route): Route {
  const removed = route.method === 'GET' ? removals[route.path] : undefined;
  if (removed === undefined) return route;
  return {
    ...route,
    handler: async (call) => {
      const reply = await route.handler(call);
      return reply.kind === 'json' && call.apiVersion >= api52
        ? { ...reply, value: without(reply.value, removed) }
        : reply;
    },
  };
}

function without(value: unknown, removed: Removals): unknown {
  if (!isObject(value)) return value;
  const kept = Object.entries(value).flatMap(([name, member]) => {
    const when = removed[name];
    if (when === 'always' || (when === 'empty' && Object.keys(member ?? {}).length === 0)) return [];
    return [[name, typeof when === 'object' ? without(member, when) : member]];
  });
  return Object.fromEntries(kept);
}
