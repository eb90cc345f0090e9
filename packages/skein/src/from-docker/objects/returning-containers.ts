/**
 * Gives dockerd the standalone containers on the way back. dockerd still has its originals from before the migration.
 * An original is used again if its successor in Skein has not changed. Otherwise a new container replaces it.
 */
import { createContainer, findNamed, startSuccessors } from './arrival.ts';
import { dependenciesOf, fingerprint, inOrder } from './container-request.ts';
import { findContainer, restartsItself, setRestartPolicy } from './departure.ts';
import { unlessMissing } from './engine.ts';
import { shortId } from './images.ts';
import type { Container } from './inventory.ts';
import { deliverLog } from './logs.ts';
import { type Move, type Transfer, toDockerd } from './move.ts';
import { predefinedNetworks } from './networks.ts';

const originalsOf = ({ journal }: Transfer): Container[] => journal.record.toSkein.inventory?.containers ?? [];

/** @returns undefined for a container that was created under Skein. */
const originalOf = (transfer: Transfer, successor: Container): Container | undefined =>
  originalsOf(transfer).find(({ Id }) => transfer.journal.record.toSkein.containers.idOf(Id) === successor.Id);

/** @returns the containers that dockerd must have: Skein's, and the originals that never got there. */
export function returningContainers(transfer: Transfer): Container[] {
  const { moved, journal } = transfer;
  const originals = originalsOf(transfer);
  if (!journal.hasReached('saved')) return originals;
  const { containers: successors, started } = journal.record.toSkein;
  const isHalfCreated = ({ Name, State }: Container): boolean =>
    !State.Running && originals.some((each) => each.Name === Name && successors.get(each.Id)?.state === 'creating');
  const withPendingStart = (container: Container): Container => {
    const original = originalOf(transfer, container);
    return original?.State.Running && !started.includes(original.Id)
      ? { ...container, State: original.State }
      : container;
  };
  const ofSkein = (moved.inventory?.containers ?? []).filter((each) => !isHalfCreated(each)).map(withPendingStart);
  const neverMoved = originals.filter(
    ({ Id, Name }) => !successors.idOf(Id) && !ofSkein.some((each) => each.Name === Name),
  );
  return [...neverMoved, ...ofSkein];
}

const formerName = ({ Name, Id }: Container): string => `${Name}-before-skein-${shortId(Id)}`;

export async function restoreContainers(transfer: Transfer): Promise<void> {
  const { to, moved, journal, warn } = transfer;
  const containers = inOrder(returningContainers(transfer));
  for (const container of containers) await reuseOriginal(transfer, container, containers);
  const reused = moved.containers.ids();
  const replaced = originalsOf(transfer).filter(({ Id }) => !reused.includes(Id));
  for (const original of replaced)
    if ((await findNamed(transfer, original.Name))?.Id === original.Id)
      await to.post(`/containers/${original.Id}/rename`, { query: { name: formerName(original) } });
  for (const container of containers) await createInDockerd(transfer, container, containers);
  // The replaced originals stay if one of the new containers is missing.
  if (!containers.every(({ Id }) => moved.containers.idOf(Id))) return;
  for (const original of inOrder(replaced).reverse()) {
    const { Id, Name } = original;
    if (journal.record.toSkein.containers.idOf(Id)) await to.remove(`/containers/${Id}`);
    else if (await findContainer(to, Id))
      warn(`container ${Name} never moved, and another has its name now: it stays as ${formerName(original)}`);
  }
}

/** An original refers to other containers by ID, so it can only be used if their originals are used, too. */
async function reuseOriginal(transfer: Transfer, container: Container, all: readonly Container[]): Promise<void> {
  const { to, moved, journal } = transfer;
  if (moved.containers.has(container.Id)) return;
  const isOriginal = (id: string | undefined): boolean => originalsOf(transfer).some(({ Id }) => Id === id);
  const id = isOriginal(container.Id) ? container.Id : unchangedOriginal(transfer, container);
  const hasItsDependencies = dependenciesOf(container, all).every(({ Id }) => isOriginal(moved.containers.idOf(Id)));
  if (id === undefined || !hasItsDependencies || !(await findContainer(to, id))) return;
  if (id !== container.Id) await deliverLog(transfer, container.Id, id);
  moved.containers.set(container.Id, { state: 'done', id });
  journal.save();
}

/** @returns the original's ID, if the container has kept its files, settings and networks under Skein. */
function unchangedOriginal(transfer: Transfer, container: Container): string | undefined {
  const { toSkein, toDockerd: moved } = transfer.journal.record;
  const original = originalOf(transfer, container);
  const hasChangedFiles = moved.commits.get(container.Id)?.state === 'done';
  if (!original || hasChangedFiles || toSkein.fingerprints[original.Id] !== fingerprint(container)) return undefined;
  // The original refers to its networks by ID. Those of the swarm have the same ID in both engines.
  const hasNewNetwork = Object.entries(container.NetworkSettings.Networks).some(([name, { NetworkID }]) => {
    if (moved.networks.has(name)) return true;
    const isLocal = predefinedNetworks.includes(name) || toSkein.networks.has(name);
    return !isLocal && NetworkID !== '' && NetworkID !== original.NetworkSettings.Networks[name]?.NetworkID;
  });
  return hasNewNetwork ? undefined : original.Id;
}

async function createInDockerd(transfer: Transfer, container: Container, all: readonly Container[]): Promise<void> {
  const { moved, journal } = transfer;
  const image =
    moved.commits.idOf(container.Id) ?? journal.record.toSkein.commits.idOf(container.Id) ?? container.Image;
  await createContainer(transfer, container, moved.images[image] ?? image, all);
}

/** Gives the containers their restart policies, and starts those that were running. */
export async function restartContainers(move: Move): Promise<void> {
  const transfer = toDockerd(move);
  const { to, moved } = transfer;
  const containers = inOrder(returningContainers(transfer));
  // A dockerd that starts removes the containers with `--rm`, also those that have never run.
  for (const container of containers) {
    if (!container.HostConfig.AutoRemove || moved.started.includes(container.Id)) continue;
    const id = moved.containers.idOf(container.Id);
    if (id && !(await findContainer(to, id))) moved.containers.set(container.Id, { state: 'creating' });
    await createInDockerd(transfer, container, containers);
  }
  for (const { Id, HostConfig } of containers.filter(restartsItself)) {
    const id = moved.containers.idOf(Id);
    if (id) await setRestartPolicy(to, id, HostConfig.RestartPolicy).catch(unlessMissing);
  }
  await startSuccessors(transfer, containers);
}
