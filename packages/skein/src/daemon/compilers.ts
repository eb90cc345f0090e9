/**
 * Keeps V8's compilers off until they are worth their memory (ADR 0001). Node must start with them, because V8 sets up their
 * threads only then. The entry point has its own copy of this file, so a channel connects the two functions.
 */

const compilers = ['sparkplug', 'maglev', 'turbofan'];
const release = 'skein:release-compilers';

/** Call it before the first import, because Node's loader would already use a compiler. */
export function holdCompilers(): void {
  const { cachedDataVersionTag, setFlagsFromString } = process.getBuiltinModule('node:v8');
  // V8 does not tell its flags, but the tag depends on them. A compiler that was off, as with --jitless, must stay off.
  const held = compilers.filter((name) => {
    const before = cachedDataVersionTag();
    setFlagsFromString(`--${name}`);
    const wasOn = cachedDataVersionTag() === before;
    setFlagsFromString(`--no-${name}`);
    return wasOn;
  });
  // With this, one thorough collection frees the bytecode of the start. Compiled functions keep theirs.
  setFlagsFromString('--bytecode-old-age=2');
  process.getBuiltinModule('node:diagnostics_channel').subscribe(release, () => {
    for (const name of held.splice(0)) setFlagsFromString(`--${name}`);
  });
}

/** They stay on until the process ends. */
export function releaseCompilers(): void {
  process.getBuiltinModule('node:diagnostics_channel').channel(release).publish(undefined);
}
