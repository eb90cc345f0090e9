import { randomUUID } from 'node:crypto';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

export { productVersion } from '../common/version.ts';

/** @returns this engine's ID, which is generated once and stored in the data root. */
export function engineId(dataRoot: string): string {
  const file = join(dataRoot, 'engine-id');
  if (!existsSync(file)) writeFileSync(file, `${randomUUID()}\n`, { mode: 0o644 });
  return readFileSync(file, 'utf8').trim();
}
