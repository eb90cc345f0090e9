/** The programs of one guarded network, and their maps. */
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { isDeepStrictEqual } from 'node:util';
import { type BpfMap, BpfObject, type BpfProgram } from '@skein/netlink';
import { errorText } from '../../../base/index.ts';
import type { Member } from '../../../base/policy/index.ts';
import {
  bytesOf,
  decodeAttempt,
  decodeCount,
  decodeName,
  decodePeer,
  type Entries,
  generationValue,
  hex,
  indexKey,
  settingsKey,
  settingsValue,
} from './entries.ts';
import { type Plan, type PlannedEntries, plannedMaps } from './plan.ts';
import type { GuardedPeer, Refusals, VerdictCount } from './types.ts';

/** Names in guard.bpf.c. A daemon replaces and removes the programs that have these names, so they must not change. */
export const programNames = {
  /** At a container's port. */
  port: 'skein_policy',
  /** At the VXLAN devices and the gate. */
  tunnel: 'skein_policy_in',
} as const;
export type Entrance = keyof typeof programNames;
/** It is next to this file, both in the source tree and in the bundle. */
const objectPath = fileURLToPath(new URL('./guard.bpf.o', import.meta.url));

export const readObject = (): BpfObject => new BpfObject(readFileSync(objectPath));

export class GuardPrograms implements Disposable {
  readonly at: Readonly<Record<Entrance, BpfProgram>>;
  /** Whether the maps are those of an earlier daemon. */
  readonly isAdopted: boolean;
  readonly #maps: ReadonlyMap<string, BpfMap>;
  readonly #opened: DisposableStack;
  /** Undefined = read them from the kernel. */
  #written: PlannedEntries | undefined;
  /** By identity. BOUNDED by the members of the last plan. */
  #names: ReadonlyMap<string, Member>;

  /**
   * @param earlier the program of an earlier daemon at a port. Its maps are taken over if they have this layout.
   * @throws Error if the programs are not built, or the kernel cannot run them.
   */
  constructor(earlier?: BpfProgram) {
    using opened = new DisposableStack();
    using unused = new DisposableStack();
    const object = readObject();
    const created = object.mapNames.map((name) => unused.use(object.createMap(name)));
    const found = (earlier?.maps() ?? []).map((map) => opened.use(map));
    this.isAdopted = created.every((map) => found.some(({ spec }) => isSameLayout(spec, map.spec)));
    if (!this.isAdopted) opened.use(unused.move());
    this.#maps = new Map((this.isAdopted ? found : created).map((map) => [map.spec.name, map]));
    this.at = {
      port: opened.use(object.loadProgram(programNames.port, this.#maps)),
      tunnel: opened.use(object.loadProgram(programNames.tunnel, this.#maps)),
    };
    this.#names = new Map([...this.#read('names')].map(([identity, value]) => [identity, decodeName(value)]));
    this.#opened = opened.move();
  }

  /** @returns the endpoints of other hosts that the maps have now. */
  peers(): GuardedPeer[] {
    return [...this.#read('members')].flatMap(([key, value]) => decodePeer(key, value, this.#names) ?? []);
  }

  /** @param unseenUntil until then, replies may pass although the programs did not see their requests. */
  configure(isEnforced: boolean, unseenUntil: bigint): void {
    this.#map('settings').set(bytesOf(settingsKey), bytesOf(settingsValue(isEnforced, unseenUntil)));
  }

  /** Makes the next `write` compare with the kernel, where another program may have changed entries. */
  distrust(): void {
    this.#written = undefined;
  }

  /** @returns whether the plan lacks a member of the last one. Its attempts have to be taken before its name is lost. */
  losesName({ names }: Plan): boolean {
    return this.#names.keys().some((identity) => !names.has(identity));
  }

  /**
   * Adds before it removes, so each packet meets either the old verdict or the new one.
   * @throws Error if a map is full. Everything else is written all the same, so missing entries deny.
   */
  write(plan: Plan): void {
    try {
      this.#replace(plan);
    } finally {
      // Until now, the programs repeat what they have let pass before (passes.h).
      this.#map('generation').set(bytesOf(indexKey(0)), bytesOf(generationValue(process.hrtime.bigint())));
    }
  }

  /** @returns the names of the maps that another program has changed. */
  wrongMaps(): string[] {
    const written = this.#written;
    return written ? plannedMaps.filter((name) => !isDeepStrictEqual(this.#read(name), written[name])) : [];
  }

  /** Empties the counts. An attempt between reading and deleting its entry is not counted. */
  takeAttempts(): Omit<VerdictCount, 'networkId'>[] {
    const attempts = this.#map('attempts');
    return attempts.entries().map(([key, value]) => {
      attempts.delete(key);
      return decodeAttempt(key, value, this.#names);
    });
  }

  refusals(): Refusals {
    const count = (reason: number): number => {
      const value = this.#map('refusals').get(bytesOf(indexKey(reason)));
      return value === undefined ? 0 : decodeCount(value);
    };
    return { forgedSource: count(0), unknownSource: count(1), unknownDestination: count(2), unsupported: count(3) };
  }

  /** Closes maps and programs. Attached programs keep running for the next daemon. */
  [Symbol.dispose](): void {
    this.#opened.dispose();
  }

  #replace({ entries, names }: Plan): void {
    const before = this.#written;
    this.#written = undefined;
    this.#names = names;
    const maps = plannedMaps.map((name) => ({ name, known: before?.[name] ?? this.#read(name) }));
    let failure: Error | undefined;
    for (const { name, known } of maps) {
      const changed = [...entries[name]].filter(([key, value]) => known.get(key) !== value);
      try {
        this.#map(name).setAll(changed.map(([key, value]) => [bytesOf(key), bytesOf(value)]));
      } catch (cause) {
        const size = `${entries[name].size} of at most ${this.#map(name).spec.maximumEntries} entries`;
        failure ??= new Error(`cannot write the map ${name} (${size}): ${errorText(cause)}`, { cause });
      }
    }
    for (const { name, known } of maps.toReversed())
      for (const key of known.keys()) if (!entries[name].has(key)) this.#map(name).delete(bytesOf(key));
    if (failure !== undefined) throw failure;
    this.#written = entries;
  }

  #map(name: string): BpfMap {
    const map = this.#maps.get(name);
    if (map === undefined) throw new Error(`no map ${name} in ${objectPath}`);
    return map;
  }

  #read(name: string): Entries {
    const entries = this.#map(name).entries();
    return new Map(entries.map(([key, value]) => [hex(key), hex(value)]));
  }
}

function isSameLayout(left: BpfMap['spec'], right: BpfMap['spec']): boolean {
  return (['name', 'type', 'keySize', 'valueSize'] as const).every((field) => left[field] === right[field]);
}
