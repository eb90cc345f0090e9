import { unknownBridgeOptions } from '../bridge/options.ts';
import { unknownParentOptions } from '../macvlan/options.ts';
import type { NodeDriverName } from './types.ts';

/** @returns the names of a network's options that have no effect. Docker accepts them, so files in use have them. */
export const unknownOptions = (driver: NodeDriverName, options: Readonly<Record<string, string>>): string[] =>
  driver === 'bridge' ? unknownBridgeOptions(options) : unknownParentOptions(driver, options);
