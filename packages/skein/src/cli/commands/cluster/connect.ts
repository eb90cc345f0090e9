/** `cluster connect`: gives this machine a context for a cluster that exists. It changes nothing on the servers. */
import { CommandError } from '../../../base/command-error.ts';
import { checkContextName } from '../../client/contexts.ts';
import { managersAmong, sshLabel } from '../../client/managers.ts';
import type { Context } from '../../command/command.ts';
import { program } from '../../program.ts';
import { readSwarm } from './join-plan.ts';
import { refuse } from './report.ts';
import { isManager, nameOf, sshOf } from './roles.ts';
import { contextObstacles, saveContext } from './saved-context.ts';
import { Server } from './server.ts';

export async function connectCluster(context: Context, url: string, name: string): Promise<void> {
  checkContextName(name);
  using server = new Server(url, context);
  const { Swarm } = await server.daemon.ask((client) => client.get('/info'));
  if (!Swarm?.ControlAvailable) {
    const others = Swarm?.RemoteManagers?.map(({ Addr }) => Addr).join(', ');
    const remedy = others ? `its managers are at ${others}` : `"${program} cluster create" makes a new cluster`;
    throw new CommandError(`${server.name} is not a working manager: ${remedy}`);
  }
  const { nodes } = await readSwarm(server.daemon);
  const managers = { ...managersAmong(nodes, server.url), [Swarm.NodeID ?? '']: server.url };
  refuse(contextObstacles(context, name, Object.values(managers), Object.keys(managers)));
  const warn = (line: string): unknown => context.err.write(`Warning: ${line}\n`);
  // Now ssh may ask about each host's key. It must not when a command falls back on that host.
  for (const other of Object.values(managers).filter((each) => each !== server.url)) {
    using manager = new Server(other, context);
    context.out.write(`${manager.name}: checking\n`);
    await manager.daemon
      .ask((client) => client.version())
      .catch((error: unknown) => {
        if (!(error instanceof CommandError)) throw error;
        warn(`commands cannot fall back on ${manager.name}: ${error.message}`);
      });
  }
  for (const node of nodes.filter((each) => isManager(each) && each.ID !== Swarm.NodeID && !sshOf(each)))
    warn(
      `commands cannot fall back on ${nameOf(node)}: run "${program} node update --label-add ${sshLabel}=ssh://USER@HOST ${nameOf(node)}"`,
    );
  saveContext(context, name, server.url, nodes);
}
