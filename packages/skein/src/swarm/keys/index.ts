/**
 * keys: the data keys that encrypt a manager's files, and the file that keeps them. With autolock, the unlock key
 * encrypts that file. It knows nothing of what the files contain.
 */
export { DataKeys, dataKeyId, keyBytes, type Sealer } from './data-keys.ts';
export { isLocked, keysPath, ManagerKeys, removeKeys } from './manager-keys.ts';
export { formatUnlockKey, newUnlockKey, parseUnlockKey } from './unlock-key.ts';
