/** Stops an engine's standalone containers, and keeps what is needed to create them elsewhere. */
import type { ContainerUpdate } from '../../base/engine-api/index.ts';
import { type Engine, unlessMissing } from './engine.ts';
import { shortId } from './images.ts';
import {
  type Container,
  containerShape,
  hasChanges,
  holderLabel,
  type Inventory,
  listContainers,
  readInventory,
} from './inventory.ts';
import { keepLog } from './logs.ts';
import type { Transfer } from './move.ts';

export const findContainer = (engine: Engine, reference: string): Promise<Container | undefined> =>
  engine.find(`/containers/${reference}/json`, containerShape);

export async function setRestartPolicy(
  engine: Engine,
  id: string,
  RestartPolicy: ContainerUpdate['RestartPolicy'],
): Promise<void> {
  await engine.post(`/containers/${id}/update`, { body: { RestartPolicy } });
}

export const restartsItself = ({ HostConfig }: Container): boolean =>
  !['', 'no'].includes(HostConfig.RestartPolicy.Name);

/** @returns the engine's objects, which are also in the journal. */
export async function depart(transfer: Transfer): Promise<Inventory> {
  const { from, moved, journal } = transfer;
  const now = await readInventory(from, { sizes: false });
  for (const { Id, State } of now.containers) if (State.Running) moved.commits.delete(Id);
  const inventory = { ...now, containers: withEarlierState(now.containers, moved.inventory?.containers ?? []) };
  moved.inventory = inventory;
  journal.save();
  // All stop at once, as when their engine stops. A failure waits for the others.
  const outcomes = await Promise.allSettled(inventory.containers.map((container) => stop(transfer, container)));
  for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason;
  for (const container of inventory.containers) {
    const stopped = await findContainer(from, container.Id);
    if (stopped === undefined) continue;
    // A stopped container shows only the addresses that its user has asked for.
    container.NetworkSettings = stopped.NetworkSettings;
    await keepFiles(transfer, container);
  }
  journal.save();
  await removeHolders(from);
  return inventory;
}

/** An interrupted attempt has stopped containers, changed their restart policies, and thereby removed those with `--rm`. */
function withEarlierState(now: Inventory['containers'], earlier: Inventory['containers']): Inventory['containers'] {
  const gone = earlier.filter(({ Id, HostConfig }) => HostConfig.AutoRemove && !now.some((each) => each.Id === Id));
  const present = now.map((container) => {
    const before = earlier.find(({ Id }) => Id === container.Id);
    if (before === undefined) return container;
    const { RestartPolicy } = (restartsItself(container) ? container : before).HostConfig;
    const State = container.State.Running ? container.State : before.State;
    return { ...container, State, HostConfig: { ...container.HostConfig, RestartPolicy } };
  });
  return [...present, ...gone.filter(({ Name }) => !now.some((each) => each.Name === Name))];
}

async function stop(transfer: Transfer, container: Container): Promise<void> {
  const { from } = transfer;
  const { Id, Name, HostConfig } = container;
  const now = await findContainer(from, Id);
  if (now === undefined) return;
  // Otherwise the engine would run it again at its next start, with the volumes that its successor uses.
  if (restartsItself(now)) await setRestartPolicy(from, Id, { Name: 'no' });
  if (!now.State.Running) return;
  transfer.progress(`stopping container ${Name}`);
  if (HostConfig.AutoRemove) {
    await holdVolumes(from, container);
    await keepFiles(transfer, container);
  }
  if (now.State.Paused) await from.post(`/containers/${Id}/unpause`);
  await from.post(`/containers/${Id}/stop`).catch(unlessMissing);
  if (HostConfig.AutoRemove)
    await from.post(`/containers/${Id}/wait`, { query: { condition: 'removed' } }).catch(unlessMissing);
}

async function keepFiles(transfer: Transfer, container: Container): Promise<void> {
  const { from, moved, journal } = transfer;
  const { Id, Name } = container;
  if (moved.commits.has(Id)) return;
  await keepLog(transfer, Id);
  if (await hasChanges(from, container)) {
    transfer.progress(`saving the changed files of container ${Name}`);
    const query = { container: Id, comment: `files of container ${Name}, kept by skein migrate` };
    moved.commits.set(Id, { state: 'done', id: await from.create('/commit', { query, body: {} }) });
  } else moved.commits.set(Id, { state: 'unchanged' });
  journal.save();
}

/** `--rm` deletes a container's anonymous volumes when it stops, unless another container has them. */
async function holdVolumes(engine: Engine, { Id, Image, Mounts }: Container): Promise<void> {
  const name = `skein-migrate-${shortId(Id)}`;
  const Binds = Mounts.filter(({ Type }) => Type === 'volume').map(
    ({ Name, Destination }) => `${Name}:${Destination}:nocopy`,
  );
  if (Binds.length === 0 || (await findContainer(engine, name))) return;
  const body = { Image, Cmd: ['true'], Labels: { [holderLabel]: '' }, HostConfig: { Binds, NetworkMode: 'none' } };
  await engine.post('/containers/create', { query: { name }, body });
}

export async function removeHolders(engine: Engine): Promise<void> {
  for (const { Id } of await listContainers(engine, { label: [holderLabel] })) await engine.remove(`/containers/${Id}`);
}
