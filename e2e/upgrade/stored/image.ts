/** The image `app` of the recordings. */
import { execFileSync } from 'node:child_process';
import { mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { writeImages, writeLayer } from '../../support/images.ts';

const compilerFlags = '-O1 -s -static -nostdlib -ffreestanding -fno-stack-protector -fno-ident'.split(' ');

/** Writes an archive for `docker load`. The second layer removes one file and changes another. */
export async function writeAppImage(archive: string): Promise<void> {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-app-'));
  const at = (name: string): string => join(directory.path, name);
  execFileSync('clang', [...compilerFlags, '-o', at('app'), join(import.meta.dirname, 'app.c')]);
  for (const [name, text] of Object.entries({ old: 'old', new: 'new', empty: '' })) writeFileSync(at(name), text);
  const layers = [
    await writeLayer(at('bottom'), { '/app': at('app'), '/layers/removed': at('old'), '/layers/changed': at('old') }),
    await writeLayer(at('top'), { '/layers/.wh.removed': at('empty'), '/layers/changed': at('new') }),
  ];
  await writeImages(archive, [{ name: 'app:latest', layers, config: { Entrypoint: ['/app'], StopSignal: 'SIGKILL' } }]);
}
