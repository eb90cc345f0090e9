/** Compares what the old engine had with what the new one has. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import * as z from 'zod';
import { namesIn } from '../../base/state/index.ts';
import { absent, type Gap, keyOf } from '../gaps.ts';
import { findContainer } from './departure.ts';
import { isPresent } from './directories.ts';
import type { Engine } from './engine.ts';
import { findImage, imageName, shortId } from './images.ts';
import {
  type Container,
  holderLabel,
  type Image,
  imageShape,
  type Network,
  readNetworks,
  readVolumes,
  taskLabel,
  type Volume,
} from './inventory.ts';
import { type Move, type Transfer, toDockerd, toSkein } from './move.ts';
import { gatewayName, userNetworks } from './networks.ts';
import { returningContainers } from './returning-containers.ts';
import { departed } from './to-skein.ts';
import { dockerVolumes, isElsewhere, isOfPlugin, placesOf } from './volumes.ts';

/** A program that cannot run under the new engine usually ends at once. */
const steadyMs = 2_000;

const stateShape = z.object({
  State: z.object({
    Status: z.string(),
    StartedAt: z.string(),
    ExitCode: z.number(),
    Error: z.string().default(''),
  }),
});

export type Down = Pick<Gap, 'why' | 'mayClose'> & { readonly hasSucceeded?: boolean };

/** @returns why a container does not count as running; undefined if it does. */
export async function whyDown(engine: Engine, id: string): Promise<Down | undefined> {
  const state = (await engine.find(`/containers/${id}/json`, stateShape))?.State;
  if (state === undefined) return { why: 'it has ended, and was removed' };
  const { Status, StartedAt, ExitCode, Error: error } = state;
  if (Status === 'paused' || (Status === 'running' && Date.now() - Date.parse(StartedAt) >= steadyMs)) return undefined;
  if (Status === 'running' || Status === 'restarting') return { why: 'it restarts all the time', mayClose: true };
  if (error || Status === 'created') return { why: error || 'it has not started' };
  return { why: `it has exited with code ${ExitCode}`, hasSucceeded: ExitCode === 0 };
}

/** skeind must run. @throws SkeinError FailedPrecondition if the record is missing. */
export async function gapsInSkein(move: Move): Promise<Gap[]> {
  const transfer = toSkein(move);
  const { containers, networks, volumes, images } = departed(transfer);
  return [
    ...(await containerGaps(transfer, containers)),
    ...unknownContainers(transfer, containers),
    ...(await networkGaps(transfer, userNetworks(networks))),
    ...(await volumeGaps(transfer, [...dockerVolumes(move, volumes), ...volumes.filter(isOfPlugin)])),
    ...(await imageGaps(transfer, images)),
  ];
}

/** dockerd must run. */
export async function gapsInDockerd(move: Move): Promise<Gap[]> {
  const transfer = toDockerd(move);
  const { journal, moved } = transfer;
  const inventory = journal.hasReached('saved') ? moved.inventory : undefined;
  const networks = userNetworks(inventory?.networks ?? []).filter(({ Name }) => Name !== gatewayName);
  return [
    ...(await containerGaps(transfer, returningContainers(transfer))),
    ...(await networkGaps(transfer, networks)),
    ...(await volumeGaps(transfer, journal.record.returnedVolumes ?? [])),
    ...(await imageGaps(transfer, inventory?.images ?? [])),
  ];
}

const wasRunning = ({ State }: Container): boolean => State.Running && !State.Restarting;

async function containerGaps({ to, moved }: Transfer, containers: readonly Container[]): Promise<Gap[]> {
  const gaps: Gap[] = [];
  for (const container of containers) {
    const { Id, Name } = container;
    const successor = moved.containers.idOf(Id);
    const refusal = moved.refusals[keyOf('container', Name)];
    const gap = absent('container', Name, to.name, refusal);
    if (!successor) gaps.push({ ...gap, isRecorded: true });
    else if (!(await findContainer(to, successor))) gaps.push(gap);
    else {
      const down = wasRunning(container) ? await whyDown(to, successor) : undefined;
      const isRecorded = !moved.started.includes(Id);
      if (!down) continue;
      const { why, mayClose = false } = down;
      gaps.push({ ...gap, state: 'down', why: `does not run: ${refusal ?? why}`, mayClose, isRecorded });
    }
  }
  return gaps;
}

const storedContainer = z.object({
  Name: z.string(),
  Config: z.object({ Labels: z.record(z.string(), z.string()).nullish() }),
});

/** @returns the containers in dockerd's files that were created after its list was made. */
function unknownContainers({ fromRoot }: Transfer, known: readonly Container[]): Gap[] {
  const root = join(fromRoot, 'containers');
  return namesIn(root)
    .filter((id) => !known.some(({ Id }) => Id === id) && existsSync(join(root, id, 'config.v2.json')))
    .flatMap((id): Gap[] => {
      const gap = (name: string, why: string): Gap[] => [
        { ...absent('container', name, 'skeind', why), isRecorded: true },
      ];
      try {
        const { Name, Config } = storedContainer.parse(
          JSON.parse(readFileSync(join(root, id, 'config.v2.json'), 'utf8')),
        );
        if ([taskLabel, holderLabel].some((label) => label in (Config.Labels ?? {}))) return [];
        return gap(Name.replace(/^\//, ''), 'dockerd has created it since the containers moved');
      } catch (error) {
        if (!(error instanceof SyntaxError || error instanceof z.ZodError)) throw error;
        return gap(shortId(id), `its record in ${join(root, id)} is damaged`);
      }
    });
}

async function networkGaps({ to, moved }: Transfer, networks: readonly Network[]): Promise<Gap[]> {
  const present = new Set((await readNetworks(to)).map(({ Name }) => Name));
  return networks.flatMap(({ Name }) => {
    const refusal = moved.refusals[keyOf('network', Name)];
    // dockerd may still have an earlier network of this name.
    const isOutdated = to.name === 'dockerd' && refusal !== undefined;
    if (present.has(Name) && !isOutdated) return [];
    return { ...absent('network', Name, to.name, refusal), isRecorded: !moved.networks.idOf(Name) };
  });
}

async function volumeGaps(transfer: Transfer, volumes: readonly Volume[]): Promise<Gap[]> {
  const { to } = transfer;
  const present = new Set((await readVolumes(to)).map(({ Name }) => Name));
  return volumes.flatMap((volume) => {
    const { isAtDockerd, dockerData, skein } = placesOf(transfer, volume.Name);
    const [old, isLeft] = to.name === 'skeind' ? [dockerData, isAtDockerd] : [skein, isPresent(skein)];
    if (isLeft && !isElsewhere(volume))
      return { ...absent('volume', volume.Name, to.name, `its data is still in ${old}`), isRecorded: true };
    return present.has(volume.Name) ? [] : absent('volume', volume.Name, to.name);
  });
}

async function imageGaps({ to, moved, journal }: Transfer, images: readonly Image[]): Promise<Gap[]> {
  const listed = await to.get('/images/json', z.array(imageShape));
  const find = async (name: string): Promise<Image | undefined> =>
    listed.find(({ Id, RepoTags }) => Id === name || RepoTags.includes(name)) ?? (await findImage(to, name));
  const earlier = new Set([...Object.values(moved.images), ...Object.keys(journal.record.toSkein.images)]);
  const gaps: Gap[] = [];
  for (const image of images) {
    const id = moved.images[image.Id];
    const tags = image.RepoTags.filter((tag) => !/@|^sha256:/.test(tag));
    if (tags.length === 0 && !(await find(id ?? image.Id)))
      gaps.push({ ...absent('image', imageName(image), to.name), isRecorded: id === undefined });
    for (const tag of tags) {
      const named = (await find(tag))?.Id;
      // A task that has started may have pulled a newer image of this name.
      if (named === undefined) gaps.push({ ...absent('image', tag, to.name), isRecorded: id === undefined });
      else if (named !== id && earlier.has(named))
        gaps.push(absent('image', tag, to.name, `the name means ${shortId(named)} there`));
    }
  }
  return gaps;
}

/** Makes `createObjects` and `startContainers` try these gaps again. */
export function reopenInSkein(move: Move, gaps: readonly Gap[]): void {
  const transfer = toSkein(move);
  reopen(transfer, departed(transfer).containers, gaps);
}

/** Makes `restoreObjects` and `restartContainers` try these gaps again. */
export function reopenInDockerd(move: Move, gaps: readonly Gap[]): void {
  const transfer = toDockerd(move);
  reopen(transfer, returningContainers(transfer), gaps);
}

function reopen({ moved, journal }: Transfer, containers: readonly Container[], gaps: readonly Gap[]): void {
  for (const { kind, name, state } of gaps) {
    if (kind === 'network') moved.networks.delete(name);
    const id = kind === 'container' ? containers.find(({ Name }) => Name === name)?.Id : undefined;
    if (id === undefined) continue;
    moved.started = moved.started.filter((each) => each !== id);
    if (state === 'down') continue;
    // A container of this name that exists by now is the user's.
    moved.containers.delete(id);
  }
  journal.save();
}
