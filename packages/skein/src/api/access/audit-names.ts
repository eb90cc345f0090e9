/** Names the object of a request for the audit log. Clients send IDs, which mean nothing once the object is gone. */
import { SkeinError } from '../../base/index.ts';
import { taskNameOf } from '../../swarm/template/index.ts';
import { remoteTask } from '../remote-task.ts';
import { findNetwork } from '../routes/networks.ts';
import type { Call, Engine, Route } from '../types.ts';

type Finder = (engine: Engine, reference: string) => string | undefined;

/** By the part of the path before the reference. */
const finders: Readonly<Record<string, Finder>> = {
  services: ({ swarm }, reference) => swarm.control().findService(reference).spec?.annotations?.name,
  secrets: ({ swarm }, reference) => swarm.control().findSecret(reference).spec?.annotations?.name,
  configs: ({ swarm }, reference) => swarm.control().findConfig(reference).spec?.annotations?.name,
  nodes: ({ swarm }, reference) => swarm.control().findNode(reference).description?.hostname,
  networks: (engine, reference) => findNetwork(engine, reference).Name ?? undefined,
  volumes: (_engine, name) => name,
  containers: (engine, reference) => {
    const task = remoteTask(engine, reference);
    return task ? taskNameOf(task) : engine.runtime.nameOf(engine.runtime.find(reference));
  },
};

/** @returns undefined if the path names no object, or this node does not know it. The route reports that. */
export function addressedName(engine: Engine, route: Route, { parameters }: Call): string | undefined {
  const [, kind = '', parameter = ''] = /^(?:\/skein)?\/(\w+)\/:(\w+)/.exec(route.path) ?? [];
  try {
    return finders[kind]?.(engine, parameters[parameter] ?? '');
  } catch (error) {
    if (error instanceof SkeinError) return undefined;
    throw error;
  }
}
