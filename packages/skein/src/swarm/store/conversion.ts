/**
 * The row in the table `conversion` says where the rows of Skein's own tables are.
 *
 * - Without it, they are packed, as 0.5.0 expects. A transaction packs what it writes.
 * - Until it is complete, each row is either packed or in its table. A transaction first completes the conversion.
 * - Afterwards, all are in their tables.
 */
import type { ReadTransaction, WriteTransaction } from './types.ts';

/** @returns whether the conversion has begun. From then on, no manager may run 0.5.0. */
export const hasTables = (tx: ReadTransaction): boolean => tx.rows('conversion').length > 0;
export const isConverted = (tx: ReadTransaction): boolean => tx.rows('conversion')[0]?.isComplete ?? false;

/** For the first transaction of a new store, which has nothing to convert. */
export const beginWithTables = (tx: WriteTransaction): void => tx.setRows('conversion', [{ isComplete: true }]);
