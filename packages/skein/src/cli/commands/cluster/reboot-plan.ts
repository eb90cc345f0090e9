/** Which hosts `cluster reboot` restarts, and what it tells the user beforehand. Pure. */
import { CommandError } from '../../../base/command-error.ts';
import type { SwarmNode, Vacating } from '../../../base/engine-api/index.ts';
import { program } from '../../program.ts';
import { serviceOf } from '../service/rebalance.ts';
import type { Plan } from './report.ts';
import { isManager, nameOf, problemOf, sshOf, upgradeOrder } from './roles.ts';

/** @param references names, IDs or ssh addresses. None stands for all nodes. @throws CommandError for an unknown one. */
export function chosenNodes(nodes: readonly SwarmNode[], references: readonly string[]): SwarmNode[] {
  const named = references.flatMap((reference) => {
    const found = nodes.filter((node) => [node.ID, nameOf(node), sshOf(node)].includes(reference.replace(/\/$/, '')));
    if (found.length === 1) return found;
    if (found.length > 1) throw new CommandError(`several nodes are called ${reference}: give the ID of one`);
    throw new CommandError(`${reference} is not a node of this swarm: its nodes are ${nodes.map(nameOf).join(', ')}`);
  });
  return upgradeOrder(references.length > 0 ? [...new Set(named)] : nodes);
}

export function rebootPlan(nodes: readonly SwarmNode[], hosts: readonly { node: SwarmNode; tasks: Vacating }[]): Plan {
  const steps = hosts.map(({ node, tasks: { Moving } }) => {
    const moves = Moving.length > 0 ? `move ${Moving.map(({ Name }) => Name).join(', ')} to other nodes, and ` : '';
    return `${moves}reboot the ${node.Spec?.Role} ${nameOf(node)}`;
  });
  const pauses = hosts.flatMap(({ node, tasks: { Moving, Staying } }) => [
    ...Moving.filter(({ Pauses }) => Pauses).map(
      ({ Name }) => `${serviceOf(Name)} pauses whenever its only task moves, until the next one has started`,
    ),
    ...Staying.map(({ Name, Slot, Reason, Ends }) => {
      const task = Slot > 0 ? Name : serviceOf(Name);
      return `${task} ${Ends ? 'ends for good' : 'stops'} with ${nameOf(node)}: ${Reason}`;
    }),
  ]);
  // With three or more, all of them healthy, the others keep the quorum.
  const managers = nodes.filter(isManager);
  const losesQuorum = managers.length < 3 && hosts.some(({ node }) => isManager(node));
  const quorum = `the swarm has no leader while ${managers.map(nameOf).join(' or ')} reboots. Tasks on other hosts keep running, but none is replaced. To avoid that, make three managers with "${program} cluster add" or "${program} node promote"`;
  return {
    steps: [
      ...steps,
      ...(hosts.some(({ tasks }) => tasks.Moving.length > 0) ? ['after each host, spread the tasks again'] : []),
    ],
    notes: [...new Set(pauses), ...(losesQuorum ? [quorum] : [])],
    obstacles: [
      ...new Set([...nodes.flatMap((node) => problemOf(node) ?? []), ...hosts.flatMap(({ tasks }) => tasks.Obstacles)]),
    ],
  };
}
