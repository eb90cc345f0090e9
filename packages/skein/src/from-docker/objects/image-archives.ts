/** Makes and loads the archives in which images travel. */
import { Readable } from 'node:stream';
import { text as readText } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { pack } from 'tar-stream';
import * as z from 'zod';
import { SkeinError } from '../../base/index.ts';
import { type Engine, idShape } from './engine.ts';
import type { Contents } from './image-files.ts';

/** @param base an image whose layers the other engine has. Only Skein can leave them out. */
export async function saveImages(engine: Engine, ids: readonly string[], base?: string): Promise<Readable> {
  return (await engine.call('GET', '/images/get', { query: { names: ids, base } })).body;
}

/** @returns an archive of an image without the layers below its top one, which the engine that loads it must have. */
export function archiveOfTop(config: Buffer, layerCount: number, top: Contents): Readable {
  const Layers = Array.from({ length: layerCount }, (_, position) => `${position}.tar`);
  const archive = pack();
  archive.entry({ name: 'config.json' }, config);
  archive.entry({ name: 'manifest.json' }, JSON.stringify([{ Config: 'config.json', Layers }]));
  pipeline(top.open(), archive.entry({ name: Layers.at(-1) ?? '', size: top.size })).then(
    () => archive.finalize(),
    (error: Error) => archive.destroy(error),
  );
  return Readable.from(archive, { objectMode: false });
}

const lineShape = z.object({ stream: z.string().default(''), error: z.string().optional() });

/** Reads a reply of JSON lines to its end. @returns their text. @throws SkeinError Unknown if one reports an error. */
export async function readMessages(body: Readable): Promise<string> {
  const lines = (await readText(body)).split('\n').filter((line) => line.trim() !== '');
  const messages = lines.map((line) => lineShape.parse(JSON.parse(line)));
  const text = messages.map(({ stream }) => stream).join('');
  // With containerd's image store, dockerd counts an image that it cannot unpack as loaded.
  const failure = messages.find(({ error }) => error !== undefined)?.error ?? /^Error unpacking .*/m.exec(text)?.[0];
  if (failure !== undefined) throw new SkeinError('Unknown', failure);
  return text;
}

/** @param archive of images without names. @returns the ID of the first one. */
export async function loadImages(engine: Engine, archive: Readable): Promise<string> {
  try {
    const reply = await engine.call('POST', '/images/load', { query: { quiet: true }, stream: archive });
    const [, isId, found] = /^Loaded image( ID)?: (\S+)/m.exec(await readMessages(reply.body)) ?? [];
    if (found === undefined) throw new SkeinError('Unknown', `${engine.name} found no image in the archive`);
    if (isId) return found;
    // An archive that an earlier release has saved has Skein's ID as its name. The classic store drops that name.
    return (await engine.find(`/images/docker.io/library/${found}/json`, idShape))?.Id ?? found;
  } finally {
    archive.destroy();
  }
}
