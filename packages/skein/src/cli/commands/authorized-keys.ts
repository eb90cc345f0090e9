/** The lines of authorized_keys that lead an ssh key to its role. Pure. */
import { createHash } from 'node:crypto';
import type { AccessRequest } from '../../base/engine-api/index.ts';

export interface KeyLine {
  /** The fingerprint. */
  readonly key: string;
  /** Of the grant. Undefined for a line that `skein cluster grant` did not write. */
  readonly name: string | undefined;
  /** Only a line of 0.4.0 has one. */
  readonly role: AccessRequest | undefined;
}

export const markOf = (name: string): string => `skein-access=${name}`;

/** @param key its type and its base64. @returns what `ssh-keygen -l` prints. */
export function fingerprintOf(key: string): string {
  const bytes = Buffer.from(key.split(/\s+/)[1] ?? '', 'base64');
  return `SHA256:${createHash('sha256').update(bytes).digest('base64').replace(/=+$/, '')}`;
}

/** A key is a list of fields, each after its length (RFC 4253, 6.6). @returns false for one that was cut off in a copy. */
export function isWholeKey(key: string): boolean {
  const [type = '', text = ''] = key.split(/\s+/);
  const bytes = Buffer.from(text, 'base64');
  let [end, fields] = [0, 0];
  for (; end + 4 <= bytes.length; fields++) end += 4 + bytes.readUInt32BE(end);
  return end === bytes.length && fields >= (type === 'ssh-ed25519' ? 2 : 3);
}

/** @returns the arguments of `skein` in a line of 0.4.0. */
export function wordsWithRole(role: AccessRequest): string {
  const more =
    role.Role === 'read'
      ? [`--logs=${role.Logs}`]
      : [`--stack=${role.Stacks}`, ...role.Networks.map((name) => `--network=${name}`)];
  return ['system dial-stdio', `--name=${role.Name}`, `--role=${role.Role}`, ...more].join(' ');
}

export const wordsWithKey = (name: string, key: string): string =>
  `system dial-stdio --name=${name} --key=${fingerprintOf(key)}`;

/** A shared ssh connection outlives its key. So each session looks whether the line is still there. */
export const grantLine = (name: string, key: string, words: string): string =>
  `restrict,command="grep -qF -e 'skein ${words}' ~/.ssh/authorized_keys && exec skein ${words}" ${key} ${markOf(name)}`;

export function parseKeyLines(text: string): KeyLine[] {
  return text.split('\n').flatMap((line) => {
    const key = /(?:^|\s)((?:ssh|ecdsa|sk)-[\w.@-]+\s+AAAA[\w+/]+=*)/.exec(line)?.[1];
    if (key === undefined || line.trimStart().startsWith('#')) return [];
    const name = /\sskein-access=(\S+)\s*$/.exec(line)?.[1];
    return { key: fingerprintOf(key), name, role: name === undefined ? undefined : roleIn(line, name) };
  });
}

function roleIn(line: string, Name: string): AccessRequest | undefined {
  const words = /exec skein ([^"]*)/.exec(line)?.[1]?.split(' ') ?? [];
  const values = (flag: string): string[] =>
    words.flatMap((word) => (word.startsWith(`--${flag}=`) ? word.slice(flag.length + 3).split(',') : []));
  const [Role] = values('role');
  if (Role === 'read') return { Role, Name, Logs: values('logs').includes('true') };
  return Role === 'deploy' ? { Role, Name, Stacks: values('stack'), Networks: values('network') } : undefined;
}
