/** `.dockerignore` by Docker's rules. Clients leave out most ignored files, but send the Dockerfile and this list. */
import { readdir, rm, rmdir } from 'node:fs/promises';
import { IgnoreRules } from '../../base/archive/ignore-rules.ts';

/** Removes the ignored files from a context. @param text of `.dockerignore`. @throws SkeinError InvalidArgument. */
export async function removeIgnored(source: string, text: string, signal: AbortSignal): Promise<void> {
  const rules = new IgnoreRules(text);
  /** @param inherited the last rule that matches a parent. The last matching rule decides. @returns whether anything is left. */
  const visit = async (directory: Buffer, prefix: string, inherited: number): Promise<boolean> => {
    let isAnyLeft = false;
    for (const entry of await readdir(directory, { withFileTypes: true, encoding: 'buffer' })) {
      signal.throwIfAborted();
      const name = prefix + entry.name.toString();
      const deciding = rules.deciding(name, inherited);
      const path = Buffer.concat([directory, Buffer.from('/'), entry.name]);
      const hasContents = entry.isDirectory() && (await visit(path, `${name}/`, deciding));
      if (hasContents || !rules.ignores(deciding)) isAnyLeft = true;
      else await (entry.isDirectory() ? rmdir(path) : rm(path));
    }
    return isAnyLeft;
  };
  if (!rules.isEmpty) await visit(Buffer.from(source), '', -1);
}
