/** The only manager goes back to a backup, as docs/operations/managers.md says. The services have changed since. */
import { execFileSync } from 'node:child_process';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { NodeRole } from '../../packages/skein/src/base/swarmkit/gen/types_pb.js';
import type { Commands } from './commands.ts';
import { as } from './platform/process.ts';
import { comeToRest } from './rules/at-rest.ts';
import { initRequest, needs } from './user.ts';
import type { World } from './world.ts';

/** The backup does not know where the plugin's volume is mounted now, so the user removes its containers. */
function removePluginUsers(world: World): string | false {
  for (const { kernel } of world.hosts)
    for (const container of kernel.containers.values().filter(({ service }) => service === 'ledger')) {
      kernel.exit(container, 143);
      for (const known of [kernel.containers, kernel.pluginHolders]) known.delete(container.id);
    }
  return world.hosts.some(({ kernel }) => kernel.pluginHolders.size > 0) && "the plugin's volume stays mounted";
}

/** @param change runs between the backup and the restore. */
export async function restoreBackup(world: World, user: Commands, change: () => Promise<void>): Promise<void> {
  const [host, ...others] = world.hosts;
  if (host === undefined) throw new Error('the swarm has no host');
  // After a failover that the backup does not know, the user would have to choose a copy.
  await user.insist(() => user.removeService('cache'));
  for (const other of others.filter(({ manager }) => manager)) {
    await user.insist(() =>
      user.updateNode('demote', other, { desiredRole: NodeRole.WORKER }, needs(...world.managers())),
    );
    await comeToRest(world);
  }
  await comeToRest(world);
  const [backedUpAt, later] = [world.now, new Set<string>()];
  host.manager?.control.store.watch((events) => {
    for (const { table, action, object } of events) if (table === 'task' && action === 'create') later.add(object.id);
  });
  const backup = await user.attempt('swarm backup', () =>
    host.call(async (node) => buffer(await node.backup(AbortSignal.timeout(60_000)))),
  );
  if (backup === undefined) return;
  await change();

  using _left = host.trouble('left');
  await user.insist(() => user.attempt(`${host.name} leaves`, () => host.call((node) => node.leave(true))));
  const staysMounted = await world.until(() => removePluginUsers(world), 120_000);
  world.history.note(`${host.name} goes back to the backup`);
  host.kill(world.dice.span(1_000, 30_000));
  as(undefined, () => {
    rmSync(join(host.disk.directory, 'swarm'), { recursive: true, force: true });
    execFileSync('tar', ['-x', '-C', host.disk.directory], { input: backup.result });
  });
  world.changes.forgetSince(backedUpAt);
  for (const id of later) world.unwanted.add(id);
  for (const each of world.observers) each.restored?.();
  world.judge(
    'restore',
    staysMounted ?? (await world.until(() => !host.manager && `${host.name} is not a manager`, 60_000)),
  );
  await sleep(world.dice.span(1, 10_000));
  await user.attempt('swarm init --force-new-cluster', () =>
    host.call((node) => node.init({ ...initRequest, forceNewCluster: true })),
  );
}
