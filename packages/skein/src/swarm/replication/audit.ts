import { existsSync } from 'node:fs';
import type { DatabaseSync } from 'node:sqlite';
import { type Audit, type Loss, readDatabase, removeDurably, unfinishedSuffix } from '../../base/state/index.ts';
import { hasEtcdData } from './etcd-process.ts';
import { etcdDirectory, storePath } from './replication.ts';
import { readSavedState, savedStatePath } from './saved-state.ts';
import { readStoreVersion, storeVersionPath } from './store-version.ts';

/** Checks a manager's files. It needs no keys. etcd checks its own data, which the other managers can replace. */
export function auditReplication(audit: Audit, directory: string, loss: Loss): void {
  const { mode = 'alone' } = audit.attempt(() => readSavedState(directory), loss) ?? {};
  // The store is still being copied from the others.
  if (mode === 'joining') return;
  const path = storePath(directory);
  audit.require(path, loss);
  const store = audit.attempt(() => readDatabase(path, countersOf, loss.remedy), loss);
  if (store === undefined || mode === 'replicated') return;

  // Without this file, one of several managers would continue alone, and the swarm would have two leaders.
  const saved = savedStatePath(directory);
  const isOneOfSeveral = store.revision > 0 && hasEtcdData(etcdDirectory(directory));
  if (isOneOfSeveral && !existsSync(saved + unfinishedSuffix)) audit.require(saved, loss);

  const lost = readStoreVersion(directory) - store.version;
  if (store.version === 0) audit.report(`${path}-wal`, `is missing or incomplete (${path} has no cluster)`, loss);
  else if (lost > 0) {
    audit.report(`${path}-wal`, 'is missing or incomplete', {
      remedy: `give up the swarm's last changes (at least ${lost})`,
      accept: () => removeDurably(storeVersionPath(directory)),
    });
  }
}

function countersOf(database: DatabaseSync): { version: number; revision: number } {
  const hasCounters = database.prepare("SELECT 1 FROM sqlite_schema WHERE name = 'counter'").get() !== undefined;
  const rows = hasCounters ? database.prepare('SELECT name, value FROM counter').all() : [];
  const counter = (wanted: string): number => Number(rows.find(({ name }) => name === wanted)?.value ?? 0);
  return { version: counter('version'), revision: counter('revision') };
}
