/** `cluster create` and `cluster add`. They keep no journal: each run reads from the hosts what is left to do. */
import { CommandError } from '../../../base/command-error.ts';
import { checkContextName } from '../../client/contexts.ts';
import { sshLabel } from '../../client/managers.ts';
import type { Context } from '../../command/command.ts';
import { program } from '../../program.ts';
import { Daemon } from './daemon.ts';
import { install } from './install.ts';
import { candidateOf, isMember, type JoinRequest, nodeOf, planJoin, readSwarm } from './join-plan.ts';
import { type DataPath, managerPort, type Network } from './network.ts';
import { setRole, untilHealthy, untilManaging, updateNode } from './nodes.ts';
import { packageFor, packagesFor, packagesForNewcomer } from './packages.ts';
import { announce, endWithDoctor, HostLines, resumably } from './report.ts';
import {
  candidatesAmong,
  etcdObstacle,
  founderAmong,
  isManager,
  nameOf,
  problemOf,
  promotions,
  sshOf,
  wantedManagers,
} from './roles.ts';
import { contextObstacles, saveContext } from './saved-context.ts';
import { allOf, Server } from './server.ts';
import { type Surveyed, survey, surveyAll } from './survey.ts';

export interface JoinOptions {
  /** Where the packages are. */
  readonly sources: readonly string[];
  readonly isDryRun: boolean;
  /** The interface's name, or the subnet, that the swarm is to use. */
  readonly link?: string | undefined;
}

export async function createCluster(
  context: Context,
  urls: readonly string[],
  { sources, isDryRun, link, name, dataPath }: JoinOptions & { name: string; dataPath: DataPath | undefined },
): Promise<void> {
  checkContextName(name);
  using owner = new DisposableStack();
  const servers = urls.map((url) => owner.use(new Server(url, context)));
  const twice = servers.find((server, index) => servers.findIndex((each) => each.name === server.name) < index);
  if (twice) throw new CommandError(`${twice.name} is given twice: name each host once`);
  const hosts = await surveyAll(context, servers);
  const packages = await packagesFor(context, hosts, sources);
  const first = hosts.find(({ facts }) => facts.swarm?.ControlAvailable);
  const existing = first && (await readSwarm(first.server.daemon));
  const request = { hosts, witnesses: [], existing, packages, dataPath, link };
  const plan = await planJoin(context, request);
  // A join that was cut short may have left a node without a description.
  const strangers = existing?.nodes.filter(
    (node) => node.Description?.Hostname && !hosts.some((host) => nodeOf(host, [node])),
  );
  const obstacles = [
    ...(strangers?.length
      ? [
          `${first?.server.name} is in a swarm with ${strangers.map(nameOf).join(', ')}: run "${program} cluster connect ${first?.server.url}", and extend that with "${program} cluster add"`,
        ]
      : []),
    ...plan.obstacles,
    ...contextObstacles(
      context,
      name,
      servers.map(({ url }) => url),
    ),
  ];
  const steps = [...plan.steps, `save the context "${name}", and use it`];
  if (!announce(context, { ...plan, steps, obstacles }, isDryRun)) return;
  await resumably(context, async () => {
    const installed = await installAll(context, request);
    const { server } = first ?? (await found(context, installed, plan.network, dataPath));
    await joinAll(context, server.daemon, installed, plan.network);
    const managers = await promote(context, server.daemon, installed);
    const { nodes } = await readSwarm(server.daemon);
    if (hosts.length >= wantedManagers && managers < wantedManagers)
      throw new CommandError(etcdObstacle(candidatesAmong(nodes)));
    saveContext(context, name, server.url, nodes);
    await endWithDoctor(
      context,
      server.daemon,
      `The cluster has ${counted(hosts.length, 'node')} and ${counted(managers, 'manager')}`,
    );
  });
}

export async function addHost(context: Context, url: string, { sources, isDryRun, link }: JoinOptions): Promise<void> {
  using owner = new DisposableStack();
  const server = owner.use(new Server(url, context));
  const manager = owner.use(new Daemon(context.client.host, context));
  const existing = await readSwarm(manager);
  const others = existing.nodes
    .filter((node) => isManager(node) && !problemOf(node))
    .flatMap((node) => sshOf(node) ?? [])
    .map((each) => owner.use(new Server(each, context)))
    .filter(({ name }) => name !== server.name);
  const [host, ...witnesses] = await surveyAll(context, [server, ...others]);
  if (!host) throw new Error(`${server.name} was not surveyed`);
  const packages = await packagesForNewcomer(context, host, witnesses, sources);
  const request = { hosts: [host], witnesses, existing, packages, dataPath: undefined, link };
  const plan = await planJoin(context, request);
  if (!announce(context, plan, isDryRun)) return;
  await resumably(context, async () => {
    const installed = await installAll(context, request);
    await joinAll(context, manager, installed, plan.network);
    const managers = await promote(context, manager, installed);
    await endWithDoctor(
      context,
      manager,
      `${server.name} is in the cluster, which has ${counted(managers, 'manager')}`,
    );
  });
}

const counted = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? '' : 's'}`;

/** Every host gets etcd, so that it can take a manager's place. @returns the hosts as they are afterwards. */
function installAll(context: Context, { hosts, packages }: JoinRequest): Promise<Surveyed[]> {
  const lines = new HostLines(context);
  return allOf(
    hosts.map(async (host) => {
      if (isMember(host)) return host;
      const { server } = host;
      const deb = packageFor(host, packages);
      await lines.upload(server, deb);
      lines.show(server.name, 'installing');
      await install(server, deb, { needsEtcd: true, onWait: (text) => lines.show(server.name, `installing: ${text}`) });
      lines.show(server.name, 'installed');
      return await survey(server);
    }),
  );
}

function addressOf({ name }: Server, { addresses }: Network): { AdvertiseAddr: string; ListenAddr: string } {
  const address = addresses.get(name) ?? '';
  return { AdvertiseAddr: address, ListenAddr: `${address.includes(':') ? '[::]' : '0.0.0.0'}:${managerPort}` };
}

/** Creates the swarm, which remembers it if the user has chosen VXLAN. @returns its manager. */
async function found(
  { out }: Context,
  hosts: readonly Surveyed[],
  network: Network,
  chosen: DataPath | undefined,
): Promise<Surveyed> {
  const founder = founderAmong(hosts.map((host) => ({ ...candidateOf(host), host })))?.host;
  if (!founder) throw new Error('a swarm needs a host');
  const { server } = founder;
  out.write(`${server.name}: creating the swarm\n`);
  const body = {
    ...addressOf(server, network),
    DataPath: network.dataPath === 'wireguard' ? 'wireguard' : (chosen ?? ''),
  };
  await server.daemon.ask((client) => client.send('/swarm/init', { body }));
  return founder;
}

/** All hosts join as workers. So only a node that has proved to work becomes part of the quorum. */
async function joinAll({ out }: Context, manager: Daemon, hosts: readonly Surveyed[], network: Network): Promise<void> {
  for (const { server } of hosts) {
    const membership = async () => (await server.daemon.ask((client) => client.get('/info'))).Swarm;
    if ((await membership())?.LocalNodeState === 'inactive') {
      out.write(`${server.name}: joining\n`);
      const { swarm, nodes } = await readSwarm(manager);
      const RemoteAddrs = nodes.flatMap((node) => (problemOf(node) ? [] : (node.ManagerStatus?.Addr ?? [])));
      const body = { ...addressOf(server, network), RemoteAddrs, JoinToken: swarm.JoinTokens?.Worker ?? '' };
      await server.daemon.ask((client) => client.send('/swarm/join', { body }));
    }
    const id = (await membership())?.NodeID ?? '';
    await untilHealthy(manager, id, `${server.name} has joined, but does not work`);
    await updateNode(manager, id, (spec) => ({ ...spec, Labels: { ...spec.Labels, [sshLabel]: server.url } }));
  }
}

/** Promotes workers until there are three managers, the given hosts first. @returns the number of managers. */
async function promote({ out }: Context, manager: Daemon, hosts: readonly Surveyed[]): Promise<number> {
  const { nodes } = await readSwarm(manager);
  const urls = hosts.map(({ server }) => server.url);
  const place = (url = ''): number => (urls.includes(url) ? urls.indexOf(url) : urls.length);
  const chosen = promotions(candidatesAmong(nodes).sort((a, b) => place(sshOf(a.node)) - place(sshOf(b.node))));
  for (const { name, node } of chosen) {
    const { server } = hosts[place(sshOf(node))] ?? {};
    out.write(`${server?.name ?? name}: becoming a manager\n`);
    await setRole(manager, node.ID ?? '', 'manager');
    if (server) await untilManaging(server.daemon);
  }
  return nodes.filter(isManager).length + chosen.length;
}
