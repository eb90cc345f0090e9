/** Kinds of findings. Each is declared once, beside the check that finds it, and the reference lists the declarations. */
import type { CheckName, Explanation, Finding } from '../model/findings.ts';

export interface Kind {
  /** Scripts and alerts match it, so it never changes. */
  readonly name: string;
  readonly check: CheckName;
  /** The fault, as the reference describes it, with the thresholds. */
  readonly reports: string;
  /**
   * Findings of these checks or kinds are its symptoms if they are about all its services or, if it has none, all its
   * nodes. A warning never explains a failure.
   */
  readonly explains?: readonly string[];
  /** Each of its nodes suffers by itself, so a symptom has to be about only one of them. */
  readonly hitsEachNode?: true;
  /** The same for its services. */
  readonly hitsEachService?: true;
  /** It needs a remedy of its own, whatever else is broken, so it is never a symptom. */
  readonly standsAlone?: true;
  /** A note that the text report shows in full, with its remedy. */
  readonly isAdvice?: true;
}

export type Texts = Explanation &
  Pick<Finding, 'severity' | 'subject' | 'affects' | 'about' | 'evidence' | 'unchecked' | 'flow' | 'connection'>;

/** BOUNDED by the declarations in the source. */
const kinds = new Map<string, Kind>();

/** @returns the function that makes findings of this kind. */
export function findingKind<Facts extends readonly unknown[]>(
  kind: Kind,
  textsOf: (...facts: Facts) => Texts,
): (...facts: Facts) => Finding {
  if (kinds.has(kind.name)) throw new Error(`the kind of finding "${kind.name}" is declared twice`);
  kinds.set(kind.name, kind);
  return (...facts) => {
    const texts = textsOf(...facts);
    const cause = causeText(texts);
    const remedy = texts.remedy ?? texts.possible?.[0]?.test ?? '';
    return { kind: kind.name, check: kind.check, ...texts, ...(cause !== '' && { cause }), remedy };
  };
}

function causeText({ seen, because, possible = [] }: Explanation): string {
  const guesses = possible.length > 0 ? `possible causes: ${possible.map(({ cause }) => cause).join('; or ')}` : '';
  return [[seen, because].filter(Boolean).join(': '), guesses].filter(Boolean).join('; ');
}

export const declaredKinds = (): readonly Kind[] => [...kinds.values()];

export const kindOf = ({ kind = '' }: Finding): Kind | undefined => kinds.get(kind);
