/** Answers of dockerd, recorded in e2e/dockerd/recorded. The long form asks a live dockerd, and records it again. */
import assert from 'node:assert/strict';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { isLong } from '../../packages/skein/src/base/testing.ts';

/** Question → answer. Neither contains an ID, a time, or a name or path of this machine. */
export type Seen = Record<string, unknown>;

export interface Comparison {
  /** Names the recording. */
  readonly name: string;
  skein(): Seen | Promise<Seen>;
  /** Only the long form calls it. */
  dockerd(): Promise<Seen>;
  isSame?(question: string, skein: unknown, dockerd: unknown): boolean;
  /** Such an answer depends on the kernel, cgroups or processors. It is not recorded, so only the long form compares it. */
  dependsOnMachine?(question: string): boolean;
}

/** Asserts that Skein answers as dockerd does, and in the long form that the recording is current. */
export async function compareWithDockerd(comparison: Comparison): Promise<void> {
  const { name, isSame = (_, a, b) => isDeepStrictEqual(a, b), dependsOnMachine = () => false } = comparison;
  const path = resolve(import.meta.dirname, `../dockerd/recorded/${name.toLowerCase().replaceAll(/\W+/g, '-')}.json`);
  const recorded: Seen = isLong && !existsSync(path) ? {} : JSON.parse(readFileSync(path, 'utf8'));
  const portable = (seen: Seen): Seen =>
    Object.fromEntries(Object.entries(seen).filter(([question]) => !dependsOnMachine(question)));
  const both = [comparison.skein(), isLong ? comparison.dockerd() : recorded] as const;
  // An engine that is still busy would disturb the next comparison.
  await Promise.allSettled(both);
  const [skein, dockerd] = [asJson(await both[0]), asJson(await both[1])];
  const changes = differences(portable(dockerd), recorded, ['live', 'recorded'], (_, a, b) => isDeepStrictEqual(a, b));
  if (changes.length > 0) writeFileSync(path, `${JSON.stringify(portable(dockerd), undefined, 2)}\n`);
  assert.ok(Object.keys(dockerd).length > 0, `dockerd has no answers for ${name}`);
  const found = differences(isLong ? skein : portable(skein), dockerd, ['Skein', 'dockerd'], isSame);
  assert.ok(found.length === 0, found.join('\n'));
  assert.ok(
    changes.length === 0,
    `dockerd's answers have changed. Review, format and commit ${path}\n${changes.join('\n')}`,
  );
}

/** An undefined answer becomes null, so that its question stays. */
const asJson = (seen: Seen): Seen =>
  JSON.parse(JSON.stringify(seen, (_, value) => (value === undefined ? null : value)));

function differences(
  a: Seen,
  b: Seen,
  names: readonly [string, string],
  isSame: NonNullable<Comparison['isSame']>,
): string[] {
  return Object.keys({ ...a, ...b })
    .filter((key) => !(key in a && key in b && isSame(key, a[key], b[key])))
    .map((key) => `${key}\n  ${names[0]}: ${JSON.stringify(a[key])}\n  ${names[1]}: ${JSON.stringify(b[key])}`);
}
