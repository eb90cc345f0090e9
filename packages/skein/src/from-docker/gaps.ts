/** A gap is an object that is missing in the new engine, or does not run there. */

export type GapKind = 'container' | 'network' | 'volume' | 'image' | 'task' | 'service' | 'secret' | 'config' | 'node';

export interface Gap {
  readonly kind: GapKind;
  readonly name: string;
  readonly state: 'absent' | 'down';
  /** Follows kind and name in a sentence. */
  readonly why: string;
  /** The record shows that it never arrived or never started. Otherwise, its user may have removed or stopped it since. */
  readonly isRecorded?: boolean;
  /** Waiting may close it. */
  readonly mayClose?: boolean;
}

/** By key: the gaps that the last comparison has found. */
export type OpenGaps = Readonly<Record<string, Gap['state']>>;

/** The word for `--abandon`. */
export const keyOf = (kind: GapKind, name: string): string => `${kind}/${name}`;

export function absent(kind: GapKind, name: string, engine: string, reason?: string): Gap {
  return { kind, name, state: 'absent', why: `is not in ${engine}${reason ? `: ${reason}` : ''}` };
}

/**
 * Leaves out objects that an earlier comparison found intact: the user has removed or stopped those since.
 * @param open undefined before the first comparison.
 */
export function stillOpen(gaps: readonly Gap[], open: OpenGaps | undefined, abandoned: readonly string[]): Gap[] {
  return gaps.filter(({ kind, name, state, isRecorded }) => {
    const key = keyOf(kind, name);
    if (abandoned.includes(key)) return false;
    return open === undefined || isRecorded || open[key] === 'absent' || open[key] === state;
  });
}
