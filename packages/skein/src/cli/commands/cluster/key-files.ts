/** Reads and changes authorized_keys of the nodes' logins, over ssh. */
import { CommandError } from '../../../base/command-error.ts';
import type { SwarmNode } from '../../../base/engine-api/index.ts';
import { errorText } from '../../../base/errors.ts';
import { shellWord } from '../../../base/text/shell-word.ts';
import { withOwnLogin } from '../../client/managers.ts';
import type { Context } from '../../command/command.ts';
import { type KeyLine, markOf, parseKeyLines } from '../authorized-keys.ts';
import { addressObstacle, isManager, nameOf, sshOf } from './roles.ts';
import { Server } from './server.ts';

const scriptMs = 120_000;

export interface KeyFile {
  readonly node: SwarmNode;
  /** Where this administrator logs in. */
  readonly url: string | undefined;
  readonly lines: readonly KeyLine[];
  /** Why the file could not be read or changed. It names the node. */
  readonly failure?: string;
}

/** @param owner of the file. By default, that is the user who has logged in. */
const helpers = (owner: string | undefined): string => `
user=${owner === undefined ? `\${SUDO_USER:-root}` : shellWord(owner)}
as_user() { runuser -u "$user" -- sh -ec "$@"; }
keys=$(getent passwd "$user" | cut -d: -f6)/.ssh/authorized_keys
show() { as_user '[ ! -e "$0" ] || cat "$0"' "$keys"; }`;

/** Also ends the names' open connections. */
const replaceScript = (names: readonly string[], line: string): string => `
before=$(show)
rest=$(printf '%s\\n' "$before" | awk -v marks=${shellWord(` ${names.map(markOf).join(' ')} `)} '!NF || !index(marks, " " $NF " ")')
printf '%s\\n' "$rest" ${line && shellWord(line)} |
  as_user 'umask 077; mkdir -p "\${0%/*}"; file=$(readlink -f "$0"); cat >"$file.new"; sync "$file.new"; mv "$file.new" "$file"' "$keys"
for process in /proc/[0-9]*; do
  if grep -qszxF ${names.map((name) => `-e ${shellWord(`--name=${name}`)}`).join(' ')} $process/cmdline && grep -qszxF dial-stdio $process/cmdline; then kill \${process#/proc/} || true; fi
done`;

/** A node that does not answer does not stop the others. @returns the file after the script. */
async function afterScript(context: Context, file: KeyFile, script: string): Promise<KeyFile> {
  const { node, url } = file;
  if (!url) return { ...file, failure: addressObstacle(node) };
  try {
    using server = new Server(url, context);
    // All administrators change the same file: that of the label's user.
    const owner = url === sshOf(node) ? undefined : /^ssh:\/\/([^/]+)@/.exec(sshOf(node) ?? '')?.[1];
    const output = await server.run(`${helpers(owner)}${script}\nshow`, scriptMs);
    return { node, url, lines: parseKeyLines(output) };
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    const text = errorText(error);
    return { ...file, failure: text.startsWith(`${nameOf(node)}: `) ? text : `${nameOf(node)}: ${text}` };
  }
}

/**
 * A worker may have been a manager, and still have lines. Only nodes with an ssh address get any.
 * @param nodes all of the swarm.
 */
export function readKeyFiles(
  context: Context,
  nodes: readonly SwarmNode[],
  isWanted = (_node: SwarmNode): boolean => true,
): Promise<KeyFile[]> {
  const asOwn = withOwnLogin(nodes, context.client.host.text);
  const read = async (node: SwarmNode): Promise<KeyFile> => {
    const url = sshOf(node);
    const file = await afterScript(context, { node, url, lines: [] }, '');
    if (file.failure === undefined || url === undefined || asOwn(url) === url) return file;
    // A colleague may have no key for the label's user.
    return await afterScript(context, { node, url: asOwn(url), lines: [] }, '');
  };
  return Promise.all(nodes.filter((node) => isWanted(node) && (isManager(node) || sshOf(node))).map(read));
}

/** Removes the lines of these grants, and adds `line`. */
export const replaceLines = async (
  context: Context,
  file: KeyFile,
  names: readonly string[],
  line = '',
): Promise<KeyFile> =>
  file.failure === undefined && names.length > 0 ? await afterScript(context, file, replaceScript(names, line)) : file;
