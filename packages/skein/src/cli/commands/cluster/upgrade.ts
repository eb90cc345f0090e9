/** `cluster upgrade`: one host at a time, and only while the cluster is healthy. */
import { CommandError } from '../../../base/command-error.ts';
import type { SwarmNode } from '../../../base/engine-api/index.ts';
import { isOutdatedVersion, wayToUpgrade } from '../../../base/swarmkit/features.ts';
import type { DoctorReport } from '../../../observe/doctor/index.ts';
import type { Context } from '../../command/command.ts';
import { reportText } from '../doctor.ts';
import { backUpOn } from './backup.ts';
import { packageObstacles, wireguardObstacles } from './checks.ts';
import { Daemon } from './daemon.ts';
import type { Package } from './deb.ts';
import { checkConfiguration, install, packageDirectory } from './install.ts';
import type { JoinOptions } from './join.ts';
import { nodeOf, readSwarm } from './join-plan.ts';
import { doctorObstacles, passingReport, surveyMembers, unlockKeyOf, untilActive } from './members.ts';
import type { DataPath } from './network.ts';
import { updateAdvice } from './origin.ts';
import { originAdvice, packageFor, packagesFor } from './packages.ts';
import { untilProxyIsUpgraded } from './proxy.ts';
import { announce, examine, HostLines, resumably } from './report.ts';
import { isManager, problemOf, upgradeOrder } from './roles.ts';
import { teachManagers } from './saved-context.ts';
import { allOf } from './server.ts';
import type { Surveyed } from './survey.ts';
import { nextPath, settlePath } from './upgrade-path.ts';

export interface UpgradeOptions extends JoinOptions {
  readonly dataPath: DataPath | undefined;
  /** Checks of the doctor. */
  readonly skip: readonly string[];
}

interface Member extends Surveyed {
  readonly node: SwarmNode;
  readonly deb: Package;
}

export async function upgradeCluster(context: Context, options: UpgradeOptions): Promise<void> {
  const { out } = context;
  const { sources, isDryRun, dataPath, skip } = options;
  using owner = new DisposableStack();
  const manager = owner.use(new Daemon(context.client.host, context));
  const known = upgradeOrder((await readSwarm(manager)).nodes);
  const hosts = await surveyMembers(context, known, owner);
  const outdated = hosts.find(({ facts }) => facts.installed !== '' && isOutdatedVersion(facts.installed));
  if (outdated)
    throw new CommandError(`${outdated.server.name} has Skein ${outdated.facts.installed}: ${wayToUpgrade}`);
  const packages = await packagesFor(context, hosts, sources);
  // The survey has waited for the installation of an interrupted run.
  const existing = await readSwarm(manager);
  const members = hosts.map((host) => ({
    ...host,
    node: nodeOf(host, existing.nodes) ?? {},
    deb: packageFor(host, packages),
  }));
  const due = members.filter(({ facts, deb }) => facts.installed !== deb.version || !facts.isCurrent);
  const version = members[0]?.deb.version ?? '';
  // A manager that an interrupted run has upgraded keeps its backup, which the former version can open.
  const keepers = due.filter(({ node, facts, deb }) => isManager(node) && facts.installed !== deb.version);
  out.write('Running the doctor\n');
  let report = await manager.ask((client) => examine(client, skip));
  const servers = hosts.map(({ server }) => server);
  const path = await nextPath(existing.swarm, servers, dataPath);
  const steps = [
    ...[...packages.values()].map(({ source }) => `take Skein ${version} from ${source}`),
    ...keepers.map(({ server }) => `save the swarm's state on ${server.name}`),
    ...due.map(({ server, node, facts }) => `upgrade the ${node.Spec?.Role} ${server.name} from ${facts.installed}`),
    ...(path ? [path.step] : []),
  ];
  const obstacles = [
    ...members.flatMap((member) => packageObstacles(member, member.deb)),
    ...(path?.dataPath === 'wireguard' ? wireguardObstacles(members) : []),
    ...existing.nodes.flatMap((node) => problemOf(node) ?? []),
    ...doctorObstacles(report),
  ];
  const notes = due.length === 0 ? ['all hosts have this version already'] : [];
  const converter = converterAmong(due);
  if (converter) notes.push(noWayBack(converter));
  if (!announce(context, { steps, notes, obstacles }, isDryRun)) return;
  if (due.length === 0) {
    await resumably(context, () => settlePath(context, manager, servers, dataPath));
    out.write(`All hosts run Skein ${version} already.\n${originAdvice(sources)}`);
    teachManagers(context, existing.nodes);
    return await untilProxyIsUpgraded(context, manager);
  }
  const unlockKey = await unlockKeyOf(context, existing);
  await resumably(context, async () => {
    for (const { server } of keepers)
      out.write(`${server.name}: saved the swarm's state to ${await backUpOn(server)}\n`);
    const lines = new HostLines(context);
    await allOf(due.map(({ server, deb }) => lines.upload(server, deb)));
    out.write('Checking the configuration with the new version\n');
    await allOf(due.map(({ server, deb }) => checkConfiguration(server, deb))).catch((cause: unknown) => {
      if (!(cause instanceof CommandError)) throw cause;
      throw new CommandError(`${cause.message}\nSkein ${version} would not start, so nothing was installed.`, 1, {
        cause,
      });
    });
    for (const member of due) {
      // The word of another manager shows that the node is really back.
      const witness = members.find((each) => each !== member && isManager(each.node)) ?? member;
      report = await upgradeHost(context, member, witness.server.daemon, unlockKey, skip).catch((error: unknown) => {
        throw error instanceof CommandError ? stoppedAt(member, due, error) : error;
      });
    }
    await settlePath(context, manager, servers, dataPath);
  });
  out.write(`${reportText(report)}All hosts run Skein ${version}.\n${updateAdvice(version)}`);
  teachManagers(context, existing.nodes);
  await untilProxyIsUpgraded(context, manager);
}

async function upgradeHost(
  context: Context,
  { server, node, deb }: Member,
  witness: Daemon,
  unlockKey: string,
  skip: readonly string[],
): Promise<DoctorReport> {
  const { out } = context;
  let running: string | null | undefined;
  const untilAllAreHealthy = (failure: string): Promise<void> =>
    witness.until(failure, async (client) => {
      const nodes = await client.list('/nodes');
      const reported = nodes.find(({ ID }) => ID === node.ID)?.Description?.Engine?.EngineVersion;
      if (running && reported !== running) return `the managers know it with version ${reported}`;
      return nodes.map(problemOf).find(Boolean);
    });
  await untilAllAreHealthy('the cluster is not healthy');
  out.write(`${server.name}: installing\n`);
  await install(server, deb, {
    needsEtcd: false,
    onWait: (text) => out.write(`${server.name}: installing: ${text}\n`),
  });
  out.write(`${server.name}: waiting until it is healthy\n`);
  running = await untilActive(server, node, unlockKey);
  await untilAllAreHealthy(`${server.name} has not come back`);
  const report = await passingReport(context, witness, skip);
  out.write(`${server.name}: upgraded\n`);
  return report;
}

/** @returns the last manager that leaves 0.5.0. The store then converts itself. */
const converterAmong = (due: readonly Member[]): Member | undefined =>
  due.findLast(({ node, facts, deb }) => isManager(node) && has050(facts.installed) && !has050(deb.version));
const has050 = (version: string): boolean => version.startsWith('0.5.0');

const noWayBack = ({ server }: Member): string =>
  `once the new version runs on ${server.name}, the swarm's store has a new format: a manager can then go back to 0.5.0 only as a worker, or with the saved state`;

function stoppedAt(member: Member, due: readonly Member[], cause: CommandError): CommandError {
  const later = due.slice(due.indexOf(member) + 1).map(({ server }) => server.name);
  const back = `install ${member.facts.installed} there with "apt install --allow-downgrades FILE". See ${packageDirectory} for the file.`;
  const lines = [
    `The upgrade has stopped at ${member.server.name}${later.length > 0 ? `, and has not touched ${later.join(', ')}` : ''}.`,
    cause.message,
    ...(member === converterAmong(due)
      ? [`Note that ${noWayBack(member)}.`, `If it has not run there yet, ${back}`]
      : [`To go back, ${back}`]),
  ];
  return new CommandError(lines.join('\n'), 1, { cause });
}
