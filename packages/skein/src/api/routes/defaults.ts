/** /skein/defaults: compares the defaults of a swarm, or of a host outside of one, with a release's, and adopts those. */
import { defaultReleases, newestDefaults } from '../../base/defaults.ts';
import { invalid, SkeinError, withTimeout } from '../../base/index.ts';
import { announcedDefaults } from '../../base/swarmkit/features.ts';
import type { Node } from '../../base/swarmkit/gen/objects_pb.js';
import { NodeStatus_State } from '../../base/swarmkit/gen/types_pb.js';
import { askAll } from '../ask-nodes.ts';
import { defaultsChannel, defaultsFrame, nodeDefaults, nodeDefaultsShape } from '../node-defaults.ts';
import { pathParameter } from '../parameters.ts';
import { empty, get, json, post } from '../reply.ts';
import type { Call, Engine, Route } from '../types.ts';
import { defaultsDiff } from '../views/defaults.ts';

const answerMs = 10_000;

export function defaultsRoutes(engine: Engine): Route[] {
  const { swarm, defaults, host } = engine;
  const isAlone = (): boolean => swarm.status().localNodeState === 'inactive';
  return [
    get('/skein/defaults/:release', async (call) => {
      const target = releaseOf(call);
      if (isAlone()) return json(defaultsDiff(target, [{ Node: host.hostname, ...(await nodeDefaults(engine)) }]));
      const { Nodes, Failures } = await askAll(engine, call.signal, (node) => ask(engine, node, call.signal));
      return json(swarm.control().store.view((tx) => defaultsDiff(target, Nodes, tx, Failures)));
    }),
    post('/skein/defaults/:release', async (call) => {
      if (isAlone()) await defaults.adopt(releaseOf(call));
      else swarm.control().adoptDefaults(releaseOf(call));
      return empty();
    }),
  ];
}

function releaseOf(call: Call): string {
  const release = pathParameter(call, 'release');
  if (release === 'newest') return newestDefaults;
  if (defaultReleases.includes(release)) return release;
  throw invalid(`release ${JSON.stringify(release)} has no defaults: use one of ${defaultReleases.join(', ')}`);
}

async function ask({ nodes }: Engine, node: Node, signal: AbortSignal) {
  if (node.status?.state === NodeStatus_State.DOWN)
    throw new SkeinError('Unavailable', 'it is down: start it, or remove it with "skein node rm"');
  if (announcedDefaults(node) === undefined)
    throw new SkeinError('Unimplemented', 'it runs dockerd or an earlier release: migrate or upgrade it');
  using channel = await nodes.channels.open(node.id, defaultsChannel, null, withTimeout(signal, answerMs));
  return await channel.expectJson(defaultsFrame, nodeDefaultsShape);
}
