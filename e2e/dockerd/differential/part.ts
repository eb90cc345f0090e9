/** A part of the differential test, and how the observations of both engines are compared. */
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import type { Engine, EngineName } from '../clients/engine.ts';
import type { Pair } from '../clients/pair.ts';

/** A difference that is meant to be. docs/reference/differences.md shows it to users. */
export interface Difference {
  readonly subject: string;
  /** The difference and its reason. Markdown. */
  readonly reason: string;
  /** Matches the observations that only Skein has. It has to match at least one. */
  readonly skein?: RegExp;
  /** Matches the observations that only dockerd has. It has to match at least one. */
  readonly dockerd?: RegExp;
  /** The difference needs something that not every machine has, so the patterns may match nothing. */
  readonly dependsOnMachine?: true;
}

export interface Part {
  /** The name of its test, and its heading in docs/reference/differences.md. */
  readonly title: string;
  /**
   * Runs on both engines at once. Parts share the engines, so each one uses names of its own.
   * @returns one line for each observation, such as `run --init: mounts: /sbin/docker-init ro`. Their order is ignored.
   */
  observe(engine: Engine): Promise<readonly string[]>;
  readonly differences: readonly Difference[];
  /** Matches the observations that are recorded: those that are the same on both engines, and on every machine. */
  readonly portable: RegExp;
}

/** Compares the portable observations with the recording, and all of them with a live dockerd's if one runs. */
export async function comparePart(context: TestContext, pair: Pair, part: Part): Promise<void> {
  const seen: Record<EngineName, readonly string[]> = { skein: [], dockerd: [] };
  await pair.compare(context, part.title, async (engine) => {
    seen[engine.name] = await part.observe(engine);
    return Object.fromEntries(
      seen[engine.name]
        .filter((line) => part.portable.test(line))
        .sort()
        .map((line) => [line, true]),
    );
  });
  const found = pair.dockerd ? surprises(seen, part.differences) : [];
  assert.ok(found.length === 0, found.join('\n'));
}

/** @returns the differences that are not listed, and the listed ones that did not occur. */
export function surprises(
  seen: Readonly<Record<EngineName, readonly string[]>>,
  differences: readonly Difference[],
): string[] {
  return (['skein', 'dockerd'] as const).flatMap((name) => {
    const others = new Set(seen[name === 'skein' ? 'dockerd' : 'skein']);
    const own = [...new Set(seen[name]).difference(others)];
    const unlisted = own.filter((line) => !differences.some((difference) => difference[name]?.test(line)));
    const gone = differences.filter(
      ({ [name]: pattern, dependsOnMachine }) =>
        pattern && !dependsOnMachine && !own.some((line) => pattern.test(line)),
    );
    return [
      ...(seen[name].length === 0 ? [`no observations of ${name}`] : []),
      ...unlisted.map((line) => `only ${name}: ${line}`),
      ...gone.map(({ subject }) => `listed, but not seen on ${name}: ${subject}`),
    ];
  });
}
