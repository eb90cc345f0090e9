/** Typing errors of more than this share of a word are no longer recognized as such. */
const toleratedShare = 0.4;

/** @returns the candidate that needs the fewest typing errors to become `word`; undefined if none is similar. */
export function closest(word: string, candidates: Iterable<string>): string | undefined {
  let best: string | undefined;
  let fewest = Math.floor(word.length * toleratedShare) + 1;
  for (const candidate of candidates) {
    const errors = editDistance(word.toLowerCase().replaceAll('_', '-'), candidate);
    if (errors < fewest) [best, fewest] = [candidate, errors];
  }
  return best;
}

/** Levenshtein's edit distance, one row of the table at a time. */
export function editDistance(left: string, right: string): number {
  let row = Array.from({ length: right.length + 1 }, (_, index) => index);
  for (const [position, letter] of [...left].entries()) {
    const next = [position + 1];
    for (let at = 1; at <= right.length; at++) {
      const [above = 0, before = 0, diagonal = 0] = [row[at], next[at - 1], row[at - 1]];
      next.push(Math.min(above + 1, before + 1, diagonal + (right[at - 1] === letter ? 0 : 1)));
    }
    row = next;
  }
  return row.at(-1) ?? 0;
}

/** @returns ` (did you mean "…"?)` for the end of an error message, or '' if no candidate is similar. */
export function didYouMean(word: string, candidates: Iterable<string>): string {
  const found = closest(word, candidates);
  return found === undefined ? '' : ` (did you mean "${found}"?)`;
}
