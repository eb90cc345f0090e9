/** Gives an ssh key a role, or takes it away. The swarm keeps the grant, and a line in authorized_keys lets the key ask for it. */

import { CommandError } from '../../../base/command-error.ts';
import type { AccessRequest, SwarmGrants, SwarmNode } from '../../../base/engine-api/index.ts';
import { errorText } from '../../../base/errors.ts';
import { readSettingsFile } from '../../../base/input/files.ts';
import { type Feature, isOutdatedVersion, oldestRelease } from '../../../base/swarmkit/features.ts';
import { shellWord } from '../../../base/text/shell-word.ts';
import type { Context } from '../../command/command.ts';
import { program } from '../../program.ts';
import { fingerprintOf, grantLine, isWholeKey, type KeyLine, wordsWithKey } from '../authorized-keys.ts';
import { Daemon } from './daemon.ts';
import { grantWarnings } from './grant-warnings.ts';
import { type KeyFile, readKeyFiles, replaceLines } from './key-files.ts';
import { isManager, nameOf, sshOf } from './roles.ts';

const announces = (node: SwarmNode, feature: Feature): boolean =>
  node.Description?.Engine?.Plugins?.some(({ Type, Name }) => Type === 'Skein' && Name === feature) ?? false;

export const readGrants = (daemon: Daemon): Promise<{ nodes: SwarmNode[]; stored: SwarmGrants }> =>
  daemon.ask(async (client) => ({
    nodes: await client.list('/nodes'),
    stored: await client.get('/skein/grants'),
  }));

/** @returns whether the line is a grant of 0.4.0 that the swarm has neither revoked nor replaced. */
export const standsAlone = (
  { Grants, RevokedNames, RevokedKeys }: SwarmGrants,
  { name, key, role }: KeyLine,
): boolean =>
  role !== undefined &&
  !RevokedNames.includes(role.Name) &&
  !RevokedKeys.includes(key) &&
  !Grants.some(({ Name, Key }) => Name === name || Key === key);

/** @returns the flags of a role's terms, with their values. */
export function termsOf(role: AccessRequest): string[] {
  if (role.Role === 'read') return [];
  const { Domains: domain, Volumes: volume, Secrets: secret, Configs: config, Egress, Addresses } = role;
  return Object.entries({ domain, volume, secret, config, egress: Egress, addresses: Addresses }).flatMap(
    ([flag, value]) => (value === undefined ? [] : `--${flag}=${shellWord(String(value))}`),
  );
}

/** @returns the key without its comment. */
function publicKeyOf(path: string): string {
  const text = readSettingsFile(path).trim();
  const key = /^((?:ssh|ecdsa|sk)-[\w.@-]+ AAAA[\w+/]+=*)(?: [^\n]*)?$/.exec(text)?.[1];
  if (key === undefined || !isWholeKey(key))
    throw new CommandError(`${path} is not one public key: name a complete file such as id_ed25519.pub`);
  return key;
}

/** @returns the grants in the file that have this name or one of these keys. */
const namesIn = ({ lines }: KeyFile, name: string, keys: readonly string[]): string[] =>
  lines.flatMap((line) =>
    line.name !== undefined && (line.name === name || keys.includes(line.key)) ? line.name : [],
  );

export async function grant(context: Context, role: AccessRequest, keyFile: string): Promise<void> {
  const { Name } = role;
  const publicKey = publicKeyOf(keyFile);
  const Key = fingerprintOf(publicKey);
  using daemon = new Daemon(context.client.host, context);
  const { nodes, stored } = await readGrants(daemon);
  const files = await readKeyFiles(context, nodes, isManager);
  // The grant would lock the former key out, and let the new one in nowhere.
  if (files.every(({ failure }) => failure !== undefined))
    throw new CommandError([...files.flatMap(({ failure }) => failure ?? []), 'Nothing was changed.'].join('\n'));
  // sshd takes the first line with a key.
  const isRival = (line: KeyLine): boolean =>
    line.key === Key && line.name !== Name && (line.name === undefined || standsAlone(stored, line));
  const rival = files.find(({ lines }) => lines.some(isRival));
  if (rival)
    throw new CommandError(
      `authorized_keys on ${nameOf(rival.node)} has this key already, with other rights: use a key of its own`,
    );
  const warnings = await daemon.ask((client) =>
    grantWarnings(
      client,
      role,
      stored.Grants.find((each) => each.Name === Name),
    ),
  );
  await daemon.ask((client) => client.send('/skein/grants', { body: { ...role, Key } }));
  for (const warning of warnings) context.err.write(`Warning: ${warning}\n`);
  const line = grantLine(Name, publicKey, wordsWithKey(Name, publicKey));
  // Writing a line ends the key's open connections, so a repeated command leaves a correct one alone.
  const isCorrect = (file: KeyFile): boolean =>
    namesIn(file, Name, [Key]).length === 1 &&
    file.lines.some((each) => each.name === Name && each.key === Key && !each.role);
  const written = await Promise.all(
    files.map((file) =>
      isCorrect(file) ? file : replaceLines(context, file, [Name, ...namesIn(file, Name, [Key])], line),
    ),
  );
  for (const { node, failure } of written)
    if (!failure) context.out.write(`${nameOf(node)}: ${Name} has the role ${role.Role} at ${sshOf(node)}\n`);
  const failures = written.flatMap(({ failure }) => failure ?? []);
  const unable = role.Role === 'deploy' ? nodes.filter((node) => !announces(node, 'grant-limits')) : [];
  if (unable.length > 0)
    context.err.write(
      `Warning: ${unable.map(nameOf).join(', ')} cannot check who owns a volume, so the key's services with new volumes do not run there: run this version of Skein on these nodes\n`,
    );
  if (failures.length > 0) throw new CommandError([...failures, 'Run the command again for these nodes.'].join('\n'));
}

export async function revoke(context: Context, Name: string): Promise<void> {
  using daemon = new Daemon(context.client.host, context);
  const { nodes, stored } = await readGrants(daemon).catch((cause: unknown) => {
    throw new CommandError(
      `${errorText(cause)}\nNothing was revoked: run the command again when the managers answer.`,
      1,
      { cause },
    );
  });
  const record = (Keys: string[]) =>
    daemon.ask((client) => client.send('/skein/grants/revoke', { body: { Name, Keys } }));
  // The key must not stay valid while ssh waits for a node. The name counts even if no line is found: a host may have left for a while.
  await record([]);
  const granted = stored.Grants.filter((each) => each.Name === Name).map(({ Key }) => Key);
  const files = await readKeyFiles(context, nodes);
  const found = files.flatMap(({ lines }) => lines.filter(({ name }) => name === Name).map(({ key }) => key));
  // A forgotten line may have a key that belongs to another grant by now.
  const isFree = (key: string): boolean => !stored.Grants.some((each) => each.Key === key && each.Name !== Name);
  const keys = [...new Set([...granted, ...found])].filter(isFree);
  if (keys.length > granted.length) await record(keys);
  const cleaned = await Promise.all(files.map((file) => replaceLines(context, file, namesIn(file, Name, keys))));
  const gaps = cleaned.flatMap((file) => gapAt(context, file, Name, keys) ?? []);
  if (gaps.length > 0)
    throw new CommandError(
      [...gaps, `${Name} may still have access there: correct that, and run the command again.`].join('\n'),
    );
  if (granted.length + found.length === 0) {
    const hint = stored.RevokedNames.includes(Name)
      ? 'it was revoked before'
      : `check the name with "${program} cluster grants"`;
    throw new CommandError(`no manager had a grant called ${Name}: ${hint}. The swarm refuses that name in any case`);
  }
}

/** Reports the outcome on a node. @returns why the key may still work there. */
function gapAt(
  { out, err }: Context,
  { node, lines, failure }: KeyFile,
  Name: string,
  keys: readonly string[],
): string | undefined {
  if (failure === undefined) {
    if (lines.some(({ key }) => keys.includes(key)))
      return `${nameOf(node)}: authorized_keys has the key in a line that "${program} cluster grant" did not write: remove that line`;
    if (isManager(node) && keys.length > 0) out.write(`${nameOf(node)}: ${Name} has no access at ${sshOf(node)}\n`);
    return undefined;
  }
  if (isOutdatedVersion(node.Description?.Engine?.EngineVersion ?? oldestRelease))
    return `${failure}\n  The swarm cannot keep the key out of ${nameOf(node)}, because its release is too old: upgrade it.`;
  err.write(
    `Warning: ${failure}\n  ${nameOf(node)} may keep a line for ${Name}, but asks the swarm and refuses the key.\n`,
  );
  return undefined;
}
