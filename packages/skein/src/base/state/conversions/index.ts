import type { Conversion } from '../convert.ts';
import { fromFormat1 } from './format-1/index.ts';

/** The oldest first. */
export const conversions: readonly Conversion[] = [fromFormat1];
