/** Creates and starts containers that come from the other engine. */
import { containerRequest, dependenciesOf, fingerprint, inOrder } from './container-request.ts';
import { created, findContainer } from './departure.ts';
import { refusal } from './engine.ts';
import { withImageName } from './images.ts';
import type { Container } from './inventory.ts';
import { deliverLog } from './logs.ts';
import { noteRefusal, type Passage } from './move.ts';

/** @returns the container with this name. The API would also find one whose ID begins with it. */
export async function findNamed({ to }: Passage, name: string): Promise<Container | undefined> {
  const found = await findContainer(to, name);
  return found?.Name === name ? found : undefined;
}

/**
 * Creates a container, unless that is done. If the engine refuses it, the record has the reason and no ID for it.
 * @param image its ID in the engine that creates the container.
 */
export async function createContainer(
  passage: Passage,
  container: Container,
  image: string,
  all: readonly Container[],
): Promise<void> {
  const { move, to, leg, record } = passage;
  const { Id, Name } = container;
  if (leg.containers[Id]) return;
  const namesake = await findNamed(passage, Name);
  // Only what an interrupted attempt has left may be removed.
  if (namesake && (leg.containers[Id] === undefined || namesake.State.Running))
    return noteRefusal(passage, 'container', Name, 'another container has this name: rename or remove it');
  if (namesake) await to.remove(`/containers/${namesake.Id}`);
  leg.containers[Id] = '';
  record.save();
  move.progress(`creating container ${Name}`);
  const earlier = all.filter((each) => leg.containers[each.Id]);
  const { body, endpoints } = containerRequest(container, earlier);
  // Before API 1.44, dockerd takes one network at the creation. Skein takes links only there.
  const atOnce = to.name === 'skeind' ? endpoints.length : 1;
  const NetworkingConfig = { EndpointsConfig: Object.fromEntries(endpoints.slice(0, atOnce)) };
  try {
    const reply = await withImageName(passage, { id: image, name: container.Config.Image }, (Image) =>
      to.send('POST', '/containers/create', { query: { name: Name }, body: { ...body, Image, NetworkingConfig } }),
    );
    const successor = created.parse(reply).Id;
    for (const [network, EndpointConfig] of endpoints.slice(atOnce)) {
      const path = `/networks/${encodeURIComponent(network)}/connect`;
      await to.send('POST', path, { body: { Container: successor, EndpointConfig } });
    }
    await deliverLog(passage, Id, successor);
    const arrived = await findContainer(to, successor);
    leg.fingerprints[Id] = arrived ? fingerprint(arrived) : '';
    leg.containers[Id] = successor;
    noteRefusal(passage, 'container', Name);
  } catch (error) {
    const reason = refusal(error);
    const incomplete = await findNamed(passage, Name);
    if (incomplete) await to.remove(`/containers/${incomplete.Id}`);
    delete leg.containers[Id];
    noteRefusal(passage, 'container', Name, reason);
  }
}

/** Starts the successors of the containers that were running, each after those that it depends on. */
export async function startSuccessors(passage: Passage, containers: readonly Container[]): Promise<void> {
  const starts = new Map<Container, Promise<void>>();
  for (const container of inOrder(containers)) {
    const earlier = dependenciesOf(container, containers).map((other) => starts.get(other));
    starts.set(
      container,
      Promise.all(earlier).then(() => start(passage, container)),
    );
  }
  for (const outcome of await Promise.allSettled(starts.values()))
    if (outcome.status === 'rejected') throw outcome.reason;
}

async function start(passage: Passage, { Id, Name, State }: Container): Promise<void> {
  const { move, to, leg } = passage;
  const successor = leg.containers[Id];
  if (!State.Running || !successor || leg.started.includes(Id)) return;
  const now = await findContainer(to, successor);
  if (now === undefined) return;
  move.progress(`starting container ${Name}`);
  try {
    if (!now.State.Paused) {
      await to.send('POST', `/containers/${successor}/start`);
      if (State.Paused) await to.send('POST', `/containers/${successor}/pause`);
    }
    leg.started.push(Id);
    noteRefusal(passage, 'container', Name);
  } catch (error) {
    noteRefusal(passage, 'container', Name, refusal(error));
  }
}
