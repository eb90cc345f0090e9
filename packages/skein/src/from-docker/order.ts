/** The order in which the hosts of a swarm move. The two engines' managers cannot share a swarm, so only one manager is converted. */
import type { Node } from '../base/swarmkit/gen/objects_pb.js';
import { NodeRole } from '../base/swarmkit/gen/types_pb.js';
import { runsSkein } from '../swarm/manager/members/group/requirements.ts';
import type { SwarmState } from './swarm/index.ts';

const nameOf = ({ id, description }: Node): string => description?.hostname || id;
const namesOf = (nodes: readonly Node[]): string[] => nodes.map(nameOf).sort();

/** @param state of a manager that stays one until the end. @returns one line for each thing to do. */
export function orderOfHosts({ nodeId, objects }: SwarmState, direction: 'to-skein' | 'to-dockerd'): string[] {
  const nodes = objects?.nodes ?? [];
  const isForward = direction === 'to-skein';
  const command = isForward ? 'skein migrate' : 'skein migrate --undo';
  const [own] = namesOf(nodes.filter(({ id }) => id === nodeId));
  const others = nodes.filter(({ id }) => id !== nodeId);
  const managers = namesOf(others.filter(({ role }) => role === NodeRole.MANAGER));
  const workers = namesOf(others.filter((node) => node.role !== NodeRole.MANAGER && runsSkein(node) !== isForward));
  return [
    ...workers.map((host) => `${host}: ${command}`),
    ...managers.flatMap((host) => [`${own}: docker node demote ${host}`, `${host}: ${command}`]),
    `${own}: ${command}`,
    ...(managers.length > 0 ? [`${own}: docker node promote ${managers.join(' ')}`] : []),
  ];
}

/** @returns the names of the other nodes that still run dockerd. */
export const nodesWithDockerd = ({ nodeId, objects }: SwarmState): string[] =>
  namesOf(objects?.nodes.filter((node) => node.id !== nodeId && !runsSkein(node)) ?? []);

/** @returns why this manager cannot change its engine yet. */
export function otherManagers({ nodeId, members, objects }: SwarmState): string | undefined {
  const others = members
    .filter((member) => member.nodeId !== nodeId)
    .map((member) => namesOf(objects?.nodes.filter(({ id }) => id === member.nodeId) ?? [])[0] ?? member.nodeId);
  if (others.length === 0) return undefined;
  return `the swarm has other managers (${others.sort().join(', ')}): demote this one or all others with "docker node demote", and wait until "docker info" shows the new role`;
}
