/** Collects garbage at moments that V8 does not know to be good. */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

/** Far less than the growth of buffers at which V8 collects the whole heap. */
const youngBytes = 4 * 1024 * 1024;

let collector: NodeJS.GCFunction | undefined;
let passedBytes = 0;

/** `last-resort` collects several times, and then returns the pages that V8 would keep for later. */
export function collectGarbage(type: 'last-resort' | 'major' | 'minor'): void {
  if (!collector) {
    // While this flag is set, V8 rejects the compiled code of Node's own modules. So the launcher must not set it.
    setFlagsFromString('--expose-gc');
    collector = runInNewContext('gc') as NodeJS.GCFunction;
    setFlagsFromString('--no-expose-gc');
  }
  if (type === 'major') collector();
  else collector(type === 'minor' ? { type } : { type: 'major', execution: 'sync', flavor: type });
}

/**
 * Lets the heap grow by half between full collections. V8 would go by the recent past. After a quiet time it allows a tenth, so a
 * burst of work runs into one collection after the other. After a busy time it allows four times the heap.
 */
export function collectAtSteadyGrowth(): void {
  setFlagsFromString('--heap-growing-percent=50');
}

/**
 * Call it for each buffer of a long stream. Buffers take almost no room in the young generation, so V8 would free them only by
 * collecting the whole heap, which costs more than the stream itself.
 */
export function notePassed({ length }: Uint8Array): void {
  passedBytes += length;
  if (passedBytes < youngBytes) return;
  passedBytes = 0;
  collectGarbage('minor');
}
