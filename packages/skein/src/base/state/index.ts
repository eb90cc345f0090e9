/**
 * state: the files in the data root. It owns their layout, the durable writer, reading with schemas, the format version and
 * conversions. Each other folder defines the content of its own files.
 */

export { Audit, type Loss } from './audit.ts';
export { Collection, keysIn, recordPath } from './collection.ts';
export { ensureDowngradeBarrier } from './conversions/format-1/downgrade-barrier.ts';
export { conversions } from './conversions/index.ts';
export { convert } from './convert.ts';
export { type Damage, DamagedState, damagedSuffix } from './damage.ts';
export { databaseFiles, readDatabase } from './database.ts';
export { hostFormat } from './format.ts';
export { dataNames, isOwnName, type Layout, layoutOf, upgradeBackupFile } from './layout.ts';
export { lockDataRoot, lockHolder } from './lock.ts';
export { json, namesIn, readStored } from './reader.ts';
export { isVacant, removeDirectory, setAsideIn } from './removal.ts';
export {
  makeDirectoryDurably,
  removeDurably,
  renameDurably,
  unfinishedSuffix,
  writeCache,
  writeDurably,
  writeDurablySync,
} from './writer.ts';
