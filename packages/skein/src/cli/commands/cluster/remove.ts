/** `cluster remove`: moves a node's volumes, tasks and role to others, and then takes it out of the swarm. */
import { CommandError } from '../../../base/command-error.ts';
import type { ClusterVolume, DrainPlan, SwarmNode } from '../../../base/engine-api/index.ts';
import { sshLabel } from '../../client/managers.ts';
import type { Context } from '../../command/command.ts';
import { program } from '../../program.ts';
import { carryOutDrain, describeDrain } from '../data/drain.ts';
import { Daemon } from './daemon.ts';
import { readSwarm } from './join-plan.ts';
import { setRole, untilManaging } from './nodes.ts';
import { announce, endWithDoctor, type Plan, resumably } from './report.ts';
import { isManager, isReady, nameOf, problemOf, quorumObstacles, sshOf, successorOf } from './roles.ts';
import { redirectContexts } from './saved-context.ts';
import { Server } from './server.ts';

/** Measuring millions of files takes minutes, and moving them hours. */
const measureMs = 20 * 60_000;
const drainMs = 7 * 24 * 60 * 60_000;

export interface Removal {
  readonly node: SwarmNode;
  readonly nodes: readonly SwarmNode[];
  /** `left`: an earlier run has drained it and made it leave. */
  readonly state: 'member' | 'left' | { readonly absence: string };
  /** Undefined unless it is a member. */
  readonly drain: DrainPlan | undefined;
  readonly volumes: readonly ClusterVolume[];
  /** The names of its running containers that belong to no service. */
  readonly containers: readonly string[];
  readonly isForced: boolean;
}

/** @returns the volumes whose data no other node will have. */
export function volumesLeftBehind({ node, drain, volumes }: Pick<Removal, 'node' | 'drain' | 'volumes'>): string[] {
  const moving = drain?.Moves.flatMap(({ Volumes }) => Volumes) ?? [];
  // The drain leaves the current volumes on shared storage and the caches, and does not call them unused.
  const isFree = ({ Name, State }: ClusterVolume): boolean =>
    State === 'current' && drain?.Unused.includes(Name) === false;
  return volumes
    .filter((each) => each.NodeID === node.ID && !each.Moved && !moving.includes(each.Name) && !isFree(each))
    .map(({ Name }) => Name);
}

export function planRemoval(removal: Removal): Plan {
  const { node, nodes, state, drain, containers, isForced } = removal;
  const name = nameOf(node);
  const successor = successorOf(node, nodes);
  const left = state === 'left' ? [] : volumesLeftBehind(removal);
  const managers = nodes.filter((each) => isManager(each) && each !== node).length + (successor ? 1 : 0);
  const losses = [
    typeof state === 'object' && `${name} cannot hand over its tasks and volumes, because ${state.absence}`,
    left.length > 0 &&
      `no other node gets the data of these volumes: ${left.join(', ')}. See "${program} volume export" and "${program} volume rm --node"`,
    containers.length > 0 && `these containers belong to no service, and stay on ${name}: ${containers.join(', ')}`,
  ].filter((loss) => loss !== false);
  return {
    steps: [
      ...(drain
        ? describeDrain({ ...drain, Unused: [] }).map((line) => line.replace(/^./, (c) => c.toLowerCase()))
        : []),
      ...(successor ? [`make ${nameOf(successor)} a manager`] : []),
      `remove the ${node.Spec?.Role} ${name} from the swarm`,
    ],
    notes: [
      ...(isForced ? losses : []),
      ...(isManager(node) && managers === 2 ? ['two managers stay, and the swarm needs both: add a host soon'] : []),
    ],
    obstacles: [
      ...quorumObstacles(node, nodes),
      ...(drain?.Obstacles ?? []),
      ...(isForced || losses.length === 0 ? [] : [[...losses, 'To remove it regardless, add --force.'].join('\n')]),
    ],
  };
}

export async function removeHost(
  context: Context,
  reference: string,
  { isDryRun, isForced }: { isDryRun: boolean; isForced: boolean },
): Promise<void> {
  const { out } = context;
  using owner = new DisposableStack();
  const open = (url: string): Server => owner.use(new Server(url, context));
  const given = reference.includes('://') ? open(reference) : undefined;
  const current = owner.use(new Daemon(context.client.host, context));
  const { nodes } = await readSwarm(current);
  const node = await findNode(nodes, reference, given);
  const [id, name, label] = [node.ID ?? '', nameOf(node), sshOf(node)];
  const server = given ?? (label ? open(label) : undefined);
  out.write(`${name}: checking\n`);
  const removal = { node, nodes, isForced, ...(await inspect(current, node, server, isForced)) };
  const successor = successorOf(node, nodes);
  // The last steps need a manager that stays.
  const isOwn = (await current.ask((client) => client.get('/info'))).Swarm?.NodeID === id;
  const staying = [...nodes.filter((each) => isManager(each) && each !== node && !problemOf(each)), successor ?? {}];
  const next = staying.flatMap((each) => sshOf(each) ?? [])[0];
  const manager = isOwn && next ? open(next).daemon : current;
  const plan = planRemoval(removal);
  const isStuck = isOwn && !next && plan.obstacles.length === 0;
  const stuck = `this command talks to ${name} itself: choose another manager with --host, or give one the label ${sshLabel}`;
  if (!announce(context, isStuck ? { ...plan, obstacles: [stuck] } : plan, isDryRun)) return;
  await resumably(context, async () => {
    const isMember = removal.state === 'member';
    const promoteSuccessor = async (): Promise<void> => {
      if (!successor) return;
      out.write(`${nameOf(successor)}: becoming a manager\n`);
      await setRole(current, successor.ID ?? '', 'manager');
    };
    if (isMember) await current.ask((client) => carryOutDrain({ ...context, client }, id, name, isForced), drainMs);
    // A manager that is down goes first, because it would count against the larger quorum.
    if (isReady(node)) await promoteSuccessor();
    await untilManaging(manager);
    if (next) redirectContexts(context, [label ?? '', server?.url ?? '', isOwn ? current.host.text : ''], next);
    if (isManager(node)) out.write(`${name}: becoming a worker\n`);
    await setRole(manager, id, 'worker');
    if (!isReady(node)) await promoteSuccessor();
    if (isMember && server) {
      out.write(`${name}: leaving\n`);
      await server.daemon.until(`${name} cannot leave`, async (client) => {
        const { Swarm } = await client.get('/info');
        // The daemon refuses while it is still a manager.
        if (Swarm?.NodeID === id) await client.send('/swarm/leave');
        return undefined;
      });
    }
    await manager.ask((client) => client.text('DELETE', `/nodes/${id}`, { query: { force: true } }));
  });
  out.write(`Skein and the volumes stay on ${name}. "apt purge skein" there deletes them.\n`);
  await endWithDoctor(context, manager, `${name} has been removed`);
}

/** @param server set if the reference is an ssh address. */
async function findNode(nodes: readonly SwarmNode[], reference: string, server?: Server): Promise<SwarmNode> {
  let found = nodes.filter((node) => [node.ID, nameOf(node), sshOf(node)].includes(server?.url ?? reference));
  if (found.length === 0 && server) {
    const { Swarm } = await server.daemon.ask((client) => client.get('/info'));
    found = nodes.filter(({ ID }) => ID === Swarm?.NodeID);
  }
  const [node, second] = found;
  if (!node) throw new CommandError(`${reference} is not in this cluster: see "${program} node ls"`);
  if (second)
    throw new CommandError(`${reference} names several nodes: use one of ${found.map(({ ID }) => ID).join(', ')}`);
  return node;
}

async function inspect(
  manager: Daemon,
  node: SwarmNode,
  server: Server | undefined,
  isForced: boolean,
): Promise<Pick<Removal, 'state' | 'drain' | 'volumes' | 'containers'>> {
  const state = await stateOf(node, server);
  const { Volumes: volumes, Warnings } = await manager.ask((client) => client.get('/skein/volumes'), measureMs);
  if (state !== 'member' || !server) return { state, drain: undefined, volumes, containers: [] };
  const plan = await manager.ask(
    (client) => client.get(`/skein/nodes/${node.ID}/drain`, { query: { leaveBehind: isForced } }),
    measureMs,
  );
  const unknown = Warnings.filter((warning) => warning.includes(` of ${nameOf(node)}: `));
  const containers = (await server.daemon.ask((client) => client.list('/containers/json')))
    .filter(({ Labels }) => !Labels?.['com.docker.swarm.task.id'])
    .map(({ Names }) => Names?.[0]?.slice(1) ?? '');
  return {
    state,
    drain: {
      ...plan,
      Obstacles: [...plan.Obstacles.map((each) => each.replace('--leave-behind', '--force')), ...unknown],
    },
    volumes,
    containers,
  };
}

/** @throws CommandError for a node that runs but cannot be asked: even --force must not skip the move of its volumes. */
async function stateOf(node: SwarmNode, server: Server | undefined): Promise<Removal['state']> {
  const down = { absence: `it is ${node.Status?.State}` };
  if (!server && isReady(node))
    throw new CommandError(`${nameOf(node)} has no label ${sshLabel}: name it as ssh://USER@HOST`);
  const info = await server?.daemon
    .ask((client) => client.get('/info'))
    .catch((error: unknown) => {
      if (isReady(node) || !(error instanceof CommandError)) throw error;
    });
  if (info?.Swarm?.LocalNodeState === 'inactive')
    return node.Spec?.Availability === 'drain' ? 'left' : { absence: 'it has left the swarm' };
  if (!isReady(node)) return down;
  if (info?.Swarm?.NodeID === node.ID) return 'member';
  throw new CommandError(`${server?.url} is not the node ${nameOf(node)}: correct its label ${sshLabel}`);
}
