/** Names of the benchmark's labs. */
import { hash } from 'node:crypto';

/** The name depends on the checkout: a run removes the leftovers of its predecessor, but not the labs of another checkout. */
export const labName = (purpose: string): string => `bench-${hash('sha1', import.meta.dirname).slice(0, 4)}-${purpose}`;
