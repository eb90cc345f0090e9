/** The steps of commands that restart a swarm's hosts one at a time. */
import { CommandError } from '../../../base/command-error.ts';
import type { SwarmNode } from '../../../base/engine-api/index.ts';
import type { DoctorReport } from '../../../observe/doctor/index.ts';
import { sshLabel } from '../../client/managers.ts';
import type { Context } from '../../command/command.ts';
import { program } from '../../program.ts';
import { reportText } from '../doctor.ts';
import { readUnlockKey } from '../swarm/lock.ts';
import type { Daemon } from './daemon.ts';
import { type Existing, lockedObstacle, nodeOf } from './join-plan.ts';
import { failuresIn, refuse, settledReport } from './report.ts';
import { addressObstacle, isManager, nameOf, sshOf } from './roles.ts';
import { Server } from './server.ts';
import { type Surveyed, surveyAll } from './survey.ts';

/** @returns the hosts in the order of the nodes. @throws CommandError if an ssh address is missing, or leads to another host. */
export async function surveyMembers(
  context: Context,
  nodes: readonly SwarmNode[],
  owner: DisposableStack,
): Promise<Surveyed[]> {
  refuse(nodes.filter((node) => !sshOf(node)).map(addressObstacle));
  const hosts = await surveyAll(
    context,
    nodes.map((node) => owner.use(new Server(sshOf(node) ?? '', context))),
  );
  refuse(hosts.flatMap((host, index) => identityObstacles(host, nodes.slice(index, index + 1))));
  return hosts;
}

function identityObstacles(host: Surveyed, expected: readonly SwarmNode[]): string[] {
  const { server, facts } = host;
  if (!facts.swarm) return [`the daemon of ${server.name} does not answer: see "systemctl status skein" there`];
  if (facts.swarm.LocalNodeState === 'locked') return [lockedObstacle(host)];
  if (nodeOf(host, expected)) return [];
  return [`${server.url} is not the node ${expected.map(nameOf).join()}: correct its label ${sshLabel}, or remove it`];
}

export function doctorObstacles(report: DoctorReport): string[] {
  const checks = new Set(failuresIn(report).map(({ check }) => check));
  if (checks.size === 0) return [];
  return [
    `the doctor does not pass. To go on regardless, add --skip ${[...checks].join()}\n${reportText(report).trim()}`,
  ];
}

/** @returns an empty string without autolock. */
export async function unlockKeyOf(context: Context, { manager, swarm, nodes }: Existing): Promise<string> {
  if (!swarm.Spec?.EncryptionConfig?.AutoLockManagers) return '';
  const key = (await manager.ask((client) => client.get('/swarm/unlockkey'))).UnlockKey ?? '';
  if (nodes.filter(isManager).length > 1) return key;
  // After an interruption, nobody else could tell the key.
  const needed = `the only manager will be locked: enter the key that "${program} swarm unlock-key" shows, and keep it`;
  if ((await readUnlockKey(context, needed)) !== key) throw new CommandError(needed);
  return key;
}

/** Waits for a daemon that has restarted, and unlocks it. @returns its version. */
export async function untilActive(
  { daemon, name }: Server,
  node: SwarmNode,
  unlockKey: string,
): Promise<string | null | undefined> {
  let version: string | null | undefined;
  await daemon.until(`${name} has not come back`, async (client) => {
    const { Swarm, ServerVersion } = await client.get('/info');
    version = ServerVersion;
    if (Swarm?.LocalNodeState === 'locked') await client.send('/swarm/unlock', { body: { UnlockKey: unlockKey } });
    if (Swarm?.LocalNodeState !== 'active') return Swarm?.Error || `its node is ${Swarm?.LocalNodeState}`;
    // A manager answers only when it has caught up with the others.
    if (isManager(node)) await client.list('/nodes');
    return undefined;
  });
  return version;
}

/** @throws CommandError if the doctor does not pass in time. */
export async function passingReport(context: Context, manager: Daemon, skip: readonly string[]): Promise<DoctorReport> {
  const report = await settledReport(context, manager, skip);
  if (failuresIn(report).length > 0) throw new CommandError(`the doctor does not pass:\n${reportText(report).trim()}`);
  return report;
}
