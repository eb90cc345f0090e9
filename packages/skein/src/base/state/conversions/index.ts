import type { Migration } from '../convert.ts';
import { fromFormat1 } from './format-1/index.ts';

/** The oldest first. */
export const migrations: readonly Migration[] = [fromFormat1];
