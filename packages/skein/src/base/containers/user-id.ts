import { invalid } from '../errors.ts';

/** The kernel reserves 2^32 - 1 for "unchanged" (chown(2)). */
const maxUserId = 2 ** 32 - 2;

/**
 * Parses the owner of a secret or config, as a uid or gid. Empty text means root.
 * @param what names the value in the error: `config app.conf: uid`.
 * @throws SkeinError InvalidArgument for anything but a number, such as a user name.
 */
export function parseUserId(text: string, what: string): number {
  if (text === '') return 0;
  const id = /^\d+$/.test(text) ? Number(text) : Number.NaN;
  if (id <= maxUserId) return id;
  throw invalid(`${what} ${JSON.stringify(text)} is not a number from 0 to ${maxUserId}`);
}
