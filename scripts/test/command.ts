/** `test.ts` and `test-long.ts` share these helpers. */
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

export function refuse(message: string): never {
  console.error(message);
  process.exit(2);
}

/** Without it, each test file and each daemon would compile the same modules again. */
export function shareCompiledCode(): Disposable {
  const directory = mkdtempDisposableSync(join(tmpdir(), 'skein-compiled-'));
  process.env.NODE_COMPILE_CACHE = directory.path;
  return directory;
}
