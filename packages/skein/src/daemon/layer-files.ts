/** cAdvisor ignores a container unless it can read the file in which dockerd names the container's layer. */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type EventBus, errorText, type Logger } from '../base/index.ts';
import { layoutOf, namesIn } from '../base/state/index.ts';

/** Keeps a file for each container. They are made again at each start, so they need not survive a crash. */
export function keepLayerFiles(
  dataRoot: string,
  existing: readonly string[],
  events: EventBus,
  logger: Logger,
): Disposable {
  const directory = join(layoutOf(dataRoot).layerFiles, 'layerdb/mounts');
  const set = (id: string, exists: boolean): void => {
    try {
      if (exists) {
        mkdirSync(join(directory, id), { recursive: true, mode: 0o700 });
        writeFileSync(join(directory, id, 'mount-id'), id);
      } else rmSync(join(directory, id), { recursive: true, force: true });
    } catch (error) {
      logger.warn({ id, error: errorText(error) }, "cannot change the container's file for cAdvisor");
    }
  };
  for (const id of new Set(namesIn(directory)).difference(new Set(existing))) set(id, false);
  for (const id of existing) set(id, true);
  const stop = events.subscribe(({ type, action, actor }) => {
    if (type === 'container' && (action === 'create' || action === 'destroy')) set(actor.id, action === 'create');
  });
  return { [Symbol.dispose]: stop };
}
