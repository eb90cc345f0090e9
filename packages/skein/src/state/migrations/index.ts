import type { Migration } from '../migrate.ts';

/** The oldest first. */
export const migrations: readonly Migration[] = [];
