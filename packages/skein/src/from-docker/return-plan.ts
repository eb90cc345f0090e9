/** Checks whether this host can return to dockerd. It changes nothing. */
import { RouteSocket } from '@skein/netlink';
import { errorText } from '../base/index.ts';
import { isOurAlias } from '../net/links/index.ts';
import { difference, type Finding, refusal } from './findings.ts';
import { startTrialDockerd } from './host/trial-dockerd.ts';
import type { Migration } from './migration.ts';
import { checkReturn, type ReturnFinding, readInventory } from './objects/index.ts';
import { runtimesIn } from './settings.ts';

/** @param isAsked whether skeind can be asked for its objects. @returns findings. Those with a key can be abandoned. */
export async function checkWayBack(migration: Migration, isAsked: boolean): Promise<(Finding | ReturnFinding)[]> {
  const { journal, dockerd, move } = migration;
  const { program, path } = dockerd;
  if (program === undefined) return [refusal('dockerd is missing: install it again')];
  if (!isAsked)
    return journal.record.phase === 'on-skein'
      ? [difference('skeind does not run, so its objects are not checked')]
      : [];
  const inventory = await readInventory(move.skeind, { sizes: false });
  const hasNetworks = inventory.networks.some(({ Name }) => !['bridge', 'docker_gwbridge'].includes(Name));
  if (inventory.containers.length === 0 && !hasNetworks) return await checkReturn(move, inventory, undefined);
  const runtimes = runtimesIn(journal.record.settings.after);
  try {
    await using trial = await startTrialDockerd({ program, path, runtimes, leaving: skeinLinks() });
    return await checkReturn(move, inventory, trial.engine);
  } catch (error) {
    // Users return to dockerd when something is wrong, so a failed check must not block that. The comparison at its end names what is missing.
    const unchecked = difference(
      `dockerd cannot be asked whether it accepts the networks and containers: ${errorText(error)}`,
    );
    return [unchecked, ...(await checkReturn(move, inventory, undefined))];
  }
}

function skeinLinks(): string[] {
  using route = RouteSocket.open();
  return route.links.list().flatMap(({ name, alias }) => (isOurAlias(alias) ? name : []));
}
