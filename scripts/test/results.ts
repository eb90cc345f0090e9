/** The verdict of a test run, and its closing lines. */

export interface FileResult {
  readonly file: string;
  passed: number;
  /** The names of failed tests. */
  readonly failures: string[];
  skipped: number;
  milliseconds: number;
  /** The path of the output that is kept after a failure. */
  readonly output?: string | undefined;
}

/** This many slow files are named. */
const mostNamed = 20;

const total = (results: readonly FileResult[], count: (result: FileResult) => number): number =>
  results.reduce((sum, result) => sum + count(result), 0);

/** A run without any test has not passed. */
export function hasPassed(results: readonly FileResult[]): boolean {
  return results.some(({ passed }) => passed > 0) && results.every(({ failures }) => failures.length === 0);
}

export function closingLines(results: readonly FileResult[]): string[] {
  const slowest = results
    .toSorted((a, b) => b.milliseconds - a.milliseconds)
    .slice(0, mostNamed)
    .map(({ file, milliseconds }) => `${file} ${Math.round(milliseconds / 1_000)} s`);
  const failures = results.flatMap(({ file, failures }) => failures.map((name) => `FAILED ${file}: ${name}`));
  const passed = total(results, ({ passed }) => passed);
  const skipped = total(results, ({ skipped }) => skipped);
  return [
    ...(results.length > mostNamed ? [`The slowest files: ${slowest.join(', ')}`] : []),
    ...failures,
    ...new Set(results.flatMap(({ output }) => (output ? `The output is kept in ${output}` : []))),
    '',
    `${passed} passed, ${failures.length} failed, ${skipped} skipped`,
  ];
}
