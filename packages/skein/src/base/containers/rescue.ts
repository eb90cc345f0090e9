/** The advice about a rescue. */
import { printable } from '../text/printable.ts';
import { shellWord } from '../text/shell-word.ts';
import { humanSize } from '../text/size.ts';
import { humanDuration } from '../time/duration.ts';
import type { DataPlace, Rescue } from './rescue-facts.ts';

/** Shorter runs are alike: they are attempts. */
const longRunMs = 600_000;

/** @returns whether a task ran so much longer than others that its data matters more. */
export const outlasts = ({ ranMs }: Pick<Rescue, 'ranMs'>, others: readonly Rescue[]): boolean =>
  others.every((other) => ranMs > Math.max(longRunMs, 2 * other.ranMs));

export const bytesOf = ({ places }: Pick<Rescue, 'places'>): number =>
  places.reduce((sum, { bytes }) => sum + bytes, 0);

export interface RescueAdvice {
  readonly service: string;
  readonly slot: string;
  /** `at risk`: the task with the data still runs. `aside`: it has ended. `solved`: a task mounts another of the volumes. */
  readonly state: 'at risk' | 'aside' | 'solved';
  readonly seen: string;
  /** Each ends with a command. */
  readonly remedies: readonly string[];
}

/** @param hasOneTask a mount is the same for all tasks of a service, so it only suits a single one. */
export function rescueAdvice(
  rescues: readonly Rescue[],
  node: string,
  hasOneTask: (service: string) => boolean,
): RescueAdvice[] {
  return [...Map.groupBy(rescues, ({ slot }) => slot).values()].flatMap((ofSlot) => {
    const unused = ofSlot.filter(({ state }) => state !== 'mounted').sort((a, b) => a.startedAt - b.startedAt);
    const keepable = unused.filter(({ state }) => state !== 'excess');
    // Each task began without the files of the one before, so the latest is rarely the one to return to.
    const best = keepable.findLast((each, index) => outlasts(each, keepable.slice(0, index)));
    if (!best) return [];
    const { service, slot, empty, volume } = best;
    const [isKept, isSolved] = [best.state === 'kept', unused.length < ofSlot.length];
    const others = keepable.filter((each) => each !== best).map(summaryOf);
    const mount = empty.source.startsWith('/') ? empty.source : `volume ${empty.source}`;
    const seen = [
      `${slot} has written ${humanSize(bytesOf(best), 3)} to ${pathsOf(best.places)}, but nothing to ${mount} at ${empty.target}`,
      isKept
        ? `Later tasks lack these files. They are in volume ${volume} on ${node}`
        : `The next task starts without these files. When this one ends, they go to volume ${volume} on ${node}`,
      ...(others.length > 0 ? [`The files of other tasks are kept in ${others.join(', ')}`] : []),
      ...unused
        .filter(({ state }) => state === 'excess')
        .map(
          ({ container }) => `The slot has too many such volumes, so only "docker cp" saves the files of ${container}`,
        ),
    ];
    const remedies = [
      isSolved || !hasOneTask(service) ? toRead(best, node) : toMount(best),
      ...(isKept ? [`to give them up: skein volume rm --node ${node} ${volume}`] : []),
    ];
    return {
      service,
      slot,
      state: isSolved ? 'solved' : isKept ? 'aside' : 'at risk',
      seen: printable(seen.join('. ')),
      remedies: remedies.map((each) => printable(each)),
    } as const;
  });
}

const pathsOf = (places: readonly DataPlace[]): string => places.map(({ path }) => path).join(', ');

const summaryOf = (rescue: Rescue): string =>
  `${rescue.volume} (${humanSize(bytesOf(rescue), 3)} in ${humanDuration(rescue.ranMs).toLowerCase()})`;

/** A container chooses the paths, so they must not add fields to the flag. */
function mountFlag(...fields: string[]): string {
  const quoted = fields.map((text) => (/[",]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text));
  return `--mount-add ${shellWord(quoted.join(','))}`;
}

function toMount({ service, volume, places, isOfStack }: Rescue): string {
  const flags = places.map(({ path }) =>
    mountFlag(`source=${volume}`, `target=${path}`, `volume-subpath=${path.slice(1)}`),
  );
  const hidden = pathsOf(places.filter(({ hasImageFiles }) => hasImageFiles));
  const how = isOfStack ? ", and then add the mount to the stack's file, with an external volume" : '';
  const drawback = hidden && ` (the mount hides what later images have in ${hidden})`;
  return `to use these files, mount them${drawback}${how}: skein service update ${flags.join(' ')} ${service}`;
}

const toRead = ({ volume, state }: Rescue, node: string): string =>
  `to get these files${state === 'kept' ? '' : ' after the task has ended'}: skein volume export --node ${node} --output ${volume}.tar ${volume}`;
