/** The context of the steps: both engines, either by name or as source and target. */
import { type GapKind, keyOf } from '../gaps.ts';
import type { Engine } from './engine.ts';
import { type Moved, ObjectJournal } from './journal.ts';

export interface Move {
  readonly dockerd: Engine;
  readonly skeind: Engine;
  readonly dockerRoot: string;
  readonly skeinRoot: string;
  /** For the journal, logs and saved images. The steps create it, and it must stay until the move has ended. */
  readonly directory: string;
  readonly progress: (text: string) => void;
  /** The step continues. If an object is missing for this reason, the comparison at the end fails. */
  readonly warn: (text: string) => void;
}

/** A move in one direction, for the code that serves both. */
export interface Transfer extends Move {
  readonly from: Engine;
  readonly to: Engine;
  readonly fromRoot: string;
  readonly toRoot: string;
  readonly journal: ObjectJournal;
  /** This direction's part of the journal. Change it in place, and then call `journal.save()`. */
  readonly moved: Moved;
}

export function toSkein(move: Move, journal = ObjectJournal.open(move.directory)): Transfer {
  const { dockerd: from, skeind: to, dockerRoot: fromRoot, skeinRoot: toRoot } = move;
  return { ...move, from, to, fromRoot, toRoot, journal, moved: journal.record.toSkein };
}

export function toDockerd(move: Move): Transfer {
  const { from, to, fromRoot, toRoot, journal } = toSkein(move);
  return { ...move, from: to, to: from, fromRoot: toRoot, toRoot: fromRoot, journal, moved: journal.record.toDockerd };
}

export function noteRefusal({ to, moved, journal, warn }: Transfer, kind: GapKind, name: string, reason: string): void {
  moved.refusals[keyOf(kind, name)] = reason;
  warn(`${to.name} refuses ${kind} ${name}: ${reason}`);
  journal.save();
}

/** Saves the journal, without an earlier refusal of this object. */
export function noteSuccess({ moved, journal }: Transfer, kind: GapKind, name: string): void {
  delete moved.refusals[keyOf(kind, name)];
  journal.save();
}
