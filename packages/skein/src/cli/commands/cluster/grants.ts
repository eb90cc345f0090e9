/** Gives an ssh key a role on all managers, or takes it away. A grant is one line in the login's authorized_keys. */
import { CommandError } from '../../../base/command-error.ts';
import type { AccessRequest } from '../../../base/engine-api/index.ts';
import { errorText } from '../../../base/errors.ts';
import { readTextFile } from '../../../base/input/files.ts';
import { shellWord } from '../../../base/text/shell-word.ts';
import type { Context } from '../../command/command.ts';
import { Daemon } from './daemon.ts';
import { readSwarm } from './join-plan.ts';
import { addressObstacle, isManager, nameOf, sshOf } from './roles.ts';
import { Server } from './server.ts';

const scriptMs = 120_000;
const markOf = (name: string): string => `skein-access=${name}`;

/** @returns the key without its comment. */
function publicKeyOf(path: string): string {
  const text = readTextFile(path, () => {}).trim();
  const key = /^((?:ssh|ecdsa|sk)-[\w.@-]+ [\w+/]+=*)(?: [^\n]*)?$/.exec(text)?.[1];
  if (key === undefined) throw new CommandError(`${path} is not one public key: name a file such as id_ed25519.pub`);
  return key;
}

/** A shared ssh connection outlives its key. So each session looks whether the grant is still there. */
export function grantLine(role: AccessRequest, key: string): string {
  const more =
    role.Role === 'read'
      ? [`--logs=${role.Logs}`]
      : [`--stack=${role.Stacks}`, ...role.Networks.map((name) => `--network=${name}`)];
  const words = ['skein system dial-stdio', `--name=${role.Name}`, `--role=${role.Role}`, ...more].join(' ');
  return `restrict,command="grep -qF -e '${words}' ~/.ssh/authorized_keys && exec ${words}" ${key} ${markOf(role.Name)}`;
}

/** Replaces the name's line, and ends the name's open connections. Prints `found` if it had one. */
export const grantScript = (name: string, line = '', key = ''): string => `
user=\${SUDO_USER:-root}
as_user() { runuser -u "$user" -- sh -ec "$@"; }
keys=$(getent passwd "$user" | cut -d: -f6)/.ssh/authorized_keys
before=$(as_user '[ ! -e "$0" ] || cat "$0"' "$keys")
rest=$(printf '%s\\n' "$before" | awk -v mark=${shellWord(markOf(name))} '$NF != mark')
[ "$rest" = "$before" ] || echo found
if [ -n ${shellWord(key)} ] && printf '%s\\n' "$rest" | grep -qF -e ${shellWord(key)}; then
  echo "$keys has this key already, with other rights: use a key of its own" >&2
  exit 1
fi
printf '%s\\n' "$rest" ${line && shellWord(line)} |
  as_user 'umask 077; mkdir -p "\${0%/*}"; file=$(readlink -f "$0"); cat >"$file.new"; sync "$file.new"; mv "$file.new" "$file"' "$keys"
for process in /proc/[0-9]*; do
  if grep -qszxF -e ${shellWord(`--name=${name}`)} $process/cmdline && grep -qszxF dial-stdio $process/cmdline; then kill \${process#/proc/} || true; fi
done`;

/** A manager that does not answer does not stop the others. @returns the outputs. */
async function onManagers(context: Context, script: string, done: string): Promise<string[]> {
  using daemon = new Daemon(context.client.host, context);
  const managers = (await readSwarm(daemon)).nodes.filter(isManager);
  const outcomes = await Promise.allSettled(
    managers.map(async (node) => {
      const url = sshOf(node);
      if (!url) throw new CommandError(addressObstacle(node));
      using server = new Server(url, context);
      const output = await server.run(script, scriptMs);
      context.out.write(`${nameOf(node)}: ${done} at ${url}\n`);
      return output;
    }),
  );
  const failures = outcomes.flatMap((outcome) => (outcome.status === 'rejected' ? errorText(outcome.reason) : []));
  if (failures.length > 0)
    throw new CommandError([...failures, 'Run the command again for these managers.'].join('\n'));
  return outcomes.flatMap((outcome) => (outcome.status === 'fulfilled' ? outcome.value : []));
}

export async function grant(context: Context, role: AccessRequest, keyFile: string): Promise<void> {
  const key = publicKeyOf(keyFile);
  await onManagers(
    context,
    grantScript(role.Name, grantLine(role, key), key),
    `${role.Name} has the role ${role.Role}`,
  );
}

export async function revoke(context: Context, name: string): Promise<void> {
  const outputs = await onManagers(context, grantScript(name), `${name} has no access`);
  if (!outputs.some((output) => /^found$/m.test(output)))
    throw new CommandError(`no manager had a grant called ${name}: check the name`);
}
