/** The names of a container's interfaces. Pure functions. */
import { invalid } from '../../base/index.ts';

/** The name that a network's interface should have. */
export interface WantedInterface {
  /** Network ID, or `gateway`. */
  readonly key: string;
  /** Beginning of the name. A number follows. */
  readonly prefix: string;
  /** Undefined = prefix and number. */
  readonly name?: string | undefined;
}

/** @returns an interface number for each key. Known keys keep theirs, and new keys get the lowest free number of their prefix. */
export function placeInterfaces(
  wanted: readonly WantedInterface[],
  known: Readonly<Record<string, number>>,
): Readonly<Record<string, number>> {
  const taken = new Set(
    wanted.flatMap(({ key, prefix, name }) => name ?? (key in known ? `${prefix}${known[key]}` : [])),
  );
  const positions: Record<string, number> = {};
  for (const { key, prefix, name } of wanted) {
    let position = known[key] ?? 0;
    while (!(key in known) && name === undefined && taken.has(`${prefix}${position}`)) position++;
    taken.add(name ?? `${prefix}${position}`);
    positions[key] = position;
  }
  return positions;
}

/** @returns the interfaces' names by key. @throws SkeinError InvalidArgument if two would have the same one. */
export function interfaceNames(
  wanted: readonly WantedInterface[],
  positions: Readonly<Record<string, number>>,
): ReadonlyMap<string, string> {
  const names = new Map(wanted.map(({ key, prefix, name }) => [key, name ?? `${prefix}${positions[key] ?? 0}`]));
  const twice = [...names.values()].find((name, index, all) => all.indexOf(name) !== index);
  if (twice === undefined) return names;
  throw invalid(`two interfaces of the container would have the name ${twice}`);
}
