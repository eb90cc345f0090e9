import { type BpfProgram, type LinkTarget, linkPrograms } from '@skein/netlink';
import { ignoring } from '../../base/index.ts';

/** @returns the link's program of this name. The caller disposes of it. */
export function attachedProgram(target: LinkTarget, name: string): BpfProgram | undefined {
  // A daemon without the permission to open programs has not attached any.
  const all = ignoring(['EPERM'], () => linkPrograms(target)) ?? [];
  const found = all.find((program) => program.name === name);
  for (const program of all) if (program !== found) program[Symbol.dispose]();
  return found;
}
