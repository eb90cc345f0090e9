/** Creates and starts containers that come from the other engine. */
import { containerRequest, dependenciesOf, fingerprint, inOrder } from './container-request.ts';
import { findContainer } from './departure.ts';
import { refusal } from './engine.ts';
import { withImageName } from './images.ts';
import type { Container } from './inventory.ts';
import { deliverLog } from './logs.ts';
import { noteRefusal, noteSuccess, type Transfer } from './move.ts';

/** @returns the container with this name. The API would also find one whose ID begins with it. */
export async function findNamed({ to }: Transfer, name: string): Promise<Container | undefined> {
  const found = await findContainer(to, name);
  return found?.Name === name ? found : undefined;
}

/**
 * Creates a container, unless that is done. If the engine refuses it, the journal has the reason and no ID for it.
 * @param image its ID in the engine that creates the container.
 */
export async function createContainer(
  transfer: Transfer,
  container: Container,
  image: string,
  all: readonly Container[],
): Promise<void> {
  const { to, moved, journal } = transfer;
  const { Id, Name } = container;
  const state = moved.containers.get(Id)?.state;
  if (state === 'done') return;
  const namesake = await findNamed(transfer, Name);
  // Only the leftover of an interrupted attempt may be removed.
  if (namesake && (state !== 'creating' || namesake.State.Running))
    return noteRefusal(transfer, 'container', Name, 'another container has this name: rename or remove it');
  if (namesake) await to.remove(`/containers/${namesake.Id}`);
  moved.containers.set(Id, { state: 'creating' });
  journal.save();
  transfer.progress(`creating container ${Name}`);
  const earlier = all.filter((each) => moved.containers.idOf(each.Id));
  const { body, endpoints } = containerRequest(container, earlier);
  // Before API 1.44, dockerd takes one network at the creation. Skein takes links only there.
  const atOnce = to.name === 'skeind' ? endpoints.length : 1;
  const NetworkingConfig = { EndpointsConfig: Object.fromEntries(endpoints.slice(0, atOnce)) };
  const query = { name: Name, ...(to.name === 'skeind' && { migrated: 'true' }) };
  try {
    const successor = await withImageName(transfer, { id: image, name: container.Config.Image }, (Image) =>
      to.create('/containers/create', { query, body: { ...body, Image, NetworkingConfig } }),
    );
    for (const [network, EndpointConfig] of endpoints.slice(atOnce))
      await to.post(`/networks/${encodeURIComponent(network)}/connect`, {
        body: { Container: successor, EndpointConfig },
      });
    await deliverLog(transfer, Id, successor);
    const arrived = await findContainer(to, successor);
    moved.fingerprints[Id] = arrived ? fingerprint(arrived) : '';
    moved.containers.set(Id, { state: 'done', id: successor });
    noteSuccess(transfer, 'container', Name);
  } catch (error) {
    const reason = refusal(error);
    const incomplete = await findNamed(transfer, Name);
    if (incomplete) await to.remove(`/containers/${incomplete.Id}`);
    moved.containers.delete(Id);
    noteRefusal(transfer, 'container', Name, reason);
  }
}

/** Starts the successors of the containers that were running, each after those that it depends on. */
export async function startSuccessors(transfer: Transfer, containers: readonly Container[]): Promise<void> {
  const starts = new Map<Container, Promise<void>>();
  for (const container of inOrder(containers)) {
    const earlier = dependenciesOf(container, containers).map((other) => starts.get(other));
    starts.set(
      container,
      Promise.all(earlier).then(() => start(transfer, container)),
    );
  }
  for (const outcome of await Promise.allSettled(starts.values()))
    if (outcome.status === 'rejected') throw outcome.reason;
}

async function start(transfer: Transfer, { Id, Name, State }: Container): Promise<void> {
  const { to, moved } = transfer;
  const successor = moved.containers.idOf(Id);
  if (!State.Running || !successor || moved.started.includes(Id)) return;
  const now = await findContainer(to, successor);
  if (now === undefined) return;
  transfer.progress(`starting container ${Name}`);
  try {
    if (!now.State.Paused) {
      await to.post(`/containers/${successor}/start`);
      if (State.Paused) await to.post(`/containers/${successor}/pause`);
    }
    moved.started.push(Id);
    noteSuccess(transfer, 'container', Name);
  } catch (error) {
    noteRefusal(transfer, 'container', Name, refusal(error));
  }
}
