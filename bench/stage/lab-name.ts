/** Names of the benchmark's labs. */
import { execFileSync } from 'node:child_process';
import { hash } from 'node:crypto';
import { skeinBinary } from '../../e2e/support/cluster.ts';

const given = new Set<string>();

/** The name depends on the checkout: a run removes the leftovers of its predecessor, but not the labs of another checkout. */
export function labName(purpose: string): string {
  const name = `bench-${hash('sha1', import.meta.dirname).slice(0, 4)}-${purpose}`;
  given.add(name);
  return name;
}

/** Removes this run's labs, also one that is still starting. It blocks, so that this start cannot go on. */
export function removeLabs(): void {
  for (const name of given) execFileSync(skeinBinary, ['lab', '--name', name, 'down'], { timeout: 60_000 });
}
