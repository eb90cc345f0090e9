import { supportedAttachment } from '@skein/netlink';
import { GuardPrograms } from './programs.ts';
import { loadSourceCheck } from './source-check.ts';

/** Loads each program that enforces policy, and changes nothing. @throws Error if the kernel cannot run one. */
export function probeGuard(): void {
  supportedAttachment();
  new GuardPrograms()[Symbol.dispose]();
  loadSourceCheck(() => undefined)[Symbol.dispose]();
}
