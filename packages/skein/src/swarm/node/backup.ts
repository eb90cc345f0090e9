import { createReadStream, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { type Pack, pack } from 'tar-stream';
import { Audit, DamagedState } from '../../base/state/index.ts';
import { auditIdentity } from '../identity/index.ts';
import { isLocked } from '../keys/index.ts';
import { certificateDirectory, readMembership } from './state.ts';
import { readWireguardKey, wireguardKeyFile } from './wireguard-key.ts';

/** Files of a manager besides its store, by their path in the state directory. */
const files = ['node.json', 'keys.json', wireguardKeyFile];
const certificates = 'certificates';
const storeFile = 'manager/store.db';
/** Where the archive's entries belong: the data root. */
const prefix = 'swarm/';
const temporaryPrefix = 'backup-';
const ownerOnly = { directory: 0o700, file: 0o600 } as const;

/**
 * A consistent copy of everything that a manager needs to start again, as a tar archive to unpack in a data root.
 * @param copyStore writes a copy of the store to a new file. @yields the archive. A reader who leaves ends the work.
 */
export async function* backup(
  stateDirectory: string,
  copyStore: (path: string) => void,
): AsyncGenerator<Uint8Array, void> {
  using temporary = new DisposableStack();
  const directory = mkdtempSync(join(stateDirectory, temporaryPrefix));
  temporary.defer(() => rmSync(directory, { recursive: true, force: true }));
  const copy = join(directory, 'store.db');
  // Nothing can change between these two, because nothing else runs.
  copyStore(copy);
  const contents = readFiles(stateDirectory);
  const archive = pack();
  const writing = write(archive, contents, copy).catch((error: unknown) => {
    archive.destroy(error instanceof Error ? error : new Error(String(error)));
  });
  try {
    yield* archive as AsyncIterable<Uint8Array>;
  } finally {
    archive.destroy();
    await writing;
  }
}

/** A running manager does not notice a lost file, but its backup would not start. @throws DamagedState */
export function checkBackupFiles(stateDirectory: string): void {
  const audit = new Audit();
  const loss = { remedy: 'make the backup on another manager', accept: () => {} };
  const usesWireguard = audit.attempt(() => readMembership(stateDirectory), loss)?.usesWireguard;
  for (const name of files)
    if (name !== wireguardKeyFile || usesWireguard) audit.require(join(stateDirectory, name), loss);
  audit.attempt(() => isLocked(stateDirectory), loss);
  audit.attempt(() => readWireguardKey(stateDirectory), loss);
  auditIdentity(audit, certificateDirectory(stateDirectory), loss);
  if (audit.findings.length > 0) throw new DamagedState(audit.findings);
}

/** Deletes what a crash during a backup left behind. */
export function removeUnfinishedBackups(stateDirectory: string): void {
  for (const name of readdirSync(stateDirectory))
    if (name.startsWith(temporaryPrefix)) rmSync(join(stateDirectory, name), { recursive: true, force: true });
}

function readFiles(stateDirectory: string): ReadonlyMap<string, Buffer> {
  const certificateFiles = readdirSync(join(stateDirectory, certificates)).map((name) => join(certificates, name));
  const present = [...files, ...certificateFiles].filter((name) => existsSync(join(stateDirectory, name)));
  return new Map(present.map((name) => [name, readFileSync(join(stateDirectory, name))]));
}

async function write(archive: Pack, contents: ReadonlyMap<string, Buffer>, store: string): Promise<void> {
  for (const name of ['', `${certificates}/`, 'manager/'])
    archive.entry({ name: prefix + name, type: 'directory', mode: ownerOnly.directory });
  for (const [name, content] of contents) archive.entry({ name: prefix + name, mode: ownerOnly.file }, content);
  const entry = archive.entry({ name: prefix + storeFile, size: statSync(store).size, mode: ownerOnly.file });
  await pipeline(createReadStream(store), entry);
  archive.finalize();
}
