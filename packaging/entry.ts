/**
 * Becomes `dist/main.js`. Most commands need only the client, which is one CommonJS file. Node loads that much faster than
 * the many parts of the whole bundle.
 */
export {};

/** It has a hash in its name, so that `skeind` can tell two builds apart by their `main.js`. */
declare const wholeBundle: string;

// An import of these would load all their lazy parts.
const { lstatSync, mkdirSync } = process.getBuiltinModule('node:fs');
const { createRequire, enableCompileCache } = process.getBuiltinModule('node:module');

/** No command line without one of these words reaches what `scripts/build.ts` leaves out of the client. */
const beyondClient = /^(build|compose|daemon|keeper(-.+)?|lab|migrate(-.+)?|stack)$/;

/** Keeps the client's compiled code until the next boot. Node runs what it finds there, so nobody else may write it. */
function cacheCompiledCode(): void {
  if (process.env.NODE_COMPILE_CACHE || process.env.NODE_DISABLE_COMPILE_CACHE) return;
  const user = process.geteuid?.();
  const directory = `${user === 0 ? '/run' : `/run/user/${user}`}/skein-compiled`;
  try {
    if (!lstatSync(directory, { throwIfNoEntry: false })) mkdirSync(directory, 0o700);
    const found = lstatSync(directory);
    if (found.isDirectory() && found.uid === user && (found.mode & 0o077) === 0) enableCompileCache(directory);
  } catch {
    // The place is missing, read-only or full. The command only starts a little slower.
  }
}

async function load(): Promise<{ finished: Promise<void> }> {
  if (process.argv.slice(2).some((word) => beyondClient.test(word))) return await import(wholeBundle);
  cacheCompiledCode();
  return createRequire(import.meta.url)('./client.cjs');
}

await (await load()).finished;
