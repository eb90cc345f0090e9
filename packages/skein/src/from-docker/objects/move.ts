/** The two engines of a move, and the record from which an interrupted step continues. */
import { join } from 'node:path';
import * as z from 'zod';
import { json, makeDirectoryDurably, readStored, writeDurablySync } from '../../base/state/index.ts';
import { type GapKind, keyOf } from '../gaps.ts';
import type { Engine } from './engine.ts';
import { inventoryShape, volumeShape } from './inventory.ts';

export interface Move {
  readonly dockerd: Engine;
  readonly skeind: Engine;
  readonly dockerRoot: string;
  readonly skeinRoot: string;
  /** For the record, logs and saved images. The steps create it, and it must stay until the move has ended. */
  readonly directory: string;
  readonly progress: (text: string) => void;
  /** The step continues. If an object is missing for this reason, the comparison at the end fails. */
  readonly warn: (text: string) => void;
}

const ids = z.record(z.string(), z.string()).default(() => ({}));

/** One direction. IDs in keys are those of the engine that is left, IDs in values those of the other one. */
const legShape = z.object({
  /** Containers have the state and restart policy from before they were stopped. */
  inventory: inventoryShape.optional(),
  /** By container: the image with its changed files, in the engine that is left; '' if it has none. */
  commits: ids,
  images: ids,
  /** By name. */
  networks: ids,
  /** '' from just before a container is created until it is complete. */
  containers: ids,
  /** By container: its settings when it arrived. */
  fingerprints: ids,
  /** By kind and name, such as `container/db`: why the engine has refused to create or start it. */
  refusals: ids,
  started: z.array(z.string()).default(() => []),
  /** A tag that names another image for a moment, and the image that it must name again. */
  borrowedTag: z.object({ tag: z.string(), image: z.string() }).optional(),
});

const recordShape = z.object({
  there: legShape.prefault({}),
  back: legShape.prefault({}),
  /** Steps that have begun or ended. */
  reached: z.array(z.enum(['volumes moved', 'creating', 'saved', 'left'])).default(() => []),
  /** The volumes that Skein had when they were returned. */
  returnedVolumes: z.array(volumeShape).optional(),
});

export type Leg = z.infer<typeof legShape>;
export type MoveRecord = z.infer<typeof recordShape> & { save(): void };

/** @throws DamagedState */
export function openRecord({ directory }: Move): MoveRecord {
  const path = join(directory, 'objects.json');
  const stored = readStored(path, json(recordShape), 'restore it from a backup') ?? recordShape.parse({});
  const record = {
    ...stored,
    save(): void {
      makeDirectoryDurably(directory);
      writeDurablySync(path, JSON.stringify(record));
    },
  };
  return record;
}

export function reach(record: MoveRecord, step: MoveRecord['reached'][number]): void {
  if (!record.reached.includes(step)) record.reached.push(step);
  record.save();
}

/** Notes why the engine has refused an object, and warns. Without a reason, it takes the note back. */
export function noteRefusal({ move, to, leg, record }: Passage, kind: GapKind, name: string, reason?: string): void {
  if (reason === undefined) delete leg.refusals[keyOf(kind, name)];
  else {
    leg.refusals[keyOf(kind, name)] = reason;
    move.warn(`${to.name} refuses ${kind} ${name}: ${reason}`);
  }
  record.save();
}

/** A move in one direction. */
export interface Passage {
  readonly move: Move;
  readonly from: Engine;
  readonly to: Engine;
  readonly fromRoot: string;
  readonly toRoot: string;
  readonly leg: Leg;
  readonly record: MoveRecord;
}

export function there(move: Move): Passage {
  const record = openRecord(move);
  const { dockerd: from, skeind: to, dockerRoot: fromRoot, skeinRoot: toRoot } = move;
  return { move, from, to, fromRoot, toRoot, leg: record.there, record };
}

export function back(move: Move): Passage {
  const { from, to, fromRoot, toRoot, record } = there(move);
  return { move, from: to, to: from, fromRoot: toRoot, toRoot: fromRoot, leg: record.back, record };
}
