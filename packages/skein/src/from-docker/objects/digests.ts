/** Tells a stopped dockerd the digests of the images that Skein has pulled. Its API takes digests only from registries. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import * as z from 'zod';
import { json, namesIn, readStored, writeDurablySync } from '../../base/state/index.ts';
import { ObjectJournal } from './journal.ts';
import type { Move } from './move.ts';

/** Repository → name → image ID (moby reference/store.go). With containerd's image store, there is no such file. */
const namesShape = z.looseObject({ Repositories: z.record(z.string(), z.record(z.string(), z.string())) });

/** Adds to dockerd's names, and changes none. Without this step, its tasks ask their registry once. */
export function restoreDigests(move: Move): void {
  const { inventory, images } = ObjectJournal.open(move.directory).record.toDockerd;
  const root = join(move.dockerRoot, 'image');
  for (const store of namesIn(root).map((driver) => join(root, driver))) {
    const path = join(store, 'repositories.json');
    const names = readStored(path, json(namesShape), 'restore it from a backup');
    if (names === undefined) continue;
    const before = JSON.stringify(names);
    for (const { Id, RepoDigests } of inventory?.images ?? []) {
      const id = images[Id];
      if (id === undefined || !existsSync(join(store, 'imagedb/content', id.replace(':', '/')))) continue;
      for (const name of RepoDigests) {
        const [repository = ''] = name.split('@');
        names.Repositories[repository] = { [name]: id, ...names.Repositories[repository] };
      }
    }
    if (JSON.stringify(names) !== before) writeDurablySync(path, JSON.stringify(names));
  }
}
