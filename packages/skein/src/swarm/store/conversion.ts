/**
 * The row in the table `conversion` says where the rows of Skein's own tables are.
 *
 * | the row            | rows are                         | a transaction                 |
 * |--------------------|----------------------------------|-------------------------------|
 * | missing            | packed, as 0.5.0 expects         | packs what it writes          |
 * | `isComplete` false | each either packed or in a table | first completes the conversion |
 * | `isComplete` true  | in their tables                  | writes the tables             |
 */
import type { ReadTransaction, WriteTransaction } from './types.ts';

/** @returns whether the conversion has begun. From then on, no manager may run 0.5.0. */
export const hasTables = (tx: ReadTransaction): boolean => tx.rows('conversion').length > 0;
export const isConverted = (tx: ReadTransaction): boolean => tx.rows('conversion')[0]?.isComplete ?? false;

/** For the first transaction of a new store, which has nothing to convert. */
export const beginWithTables = (tx: WriteTransaction): void => tx.setRows('conversion', [{ isComplete: true }]);
