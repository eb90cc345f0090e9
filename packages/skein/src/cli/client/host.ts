import { CommandError } from '../../base/command-error.ts';

/** The daemon's default socket. */
export const defaultHost = 'unix:///run/skein.sock';
const defaultTcpPort = 2375;
const defaultTlsPort = 2376;

/** Paths of PEM files. Without `ca`, the system's authorities apply. */
export interface Tls {
  readonly verify: boolean;
  readonly ca?: string | undefined;
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
}

export interface SshHost {
  readonly kind: 'ssh';
  readonly address: string;
  readonly user: string;
  readonly port: string;
  /** On the other machine. Empty for its default. */
  readonly socketPath: string;
  /** Such as `BatchMode=yes`. */
  readonly sshOptions?: readonly string[];
}

/** The daemon's address: a unix socket, a TCP port, or a machine that ssh reaches. */
export type Host = (
  | { readonly kind: 'unix'; readonly socketPath: string }
  | { readonly kind: 'tcp'; readonly address: string; readonly port: number; readonly tls?: Tls | undefined }
  | SshHost
) & {
  readonly text: string;
  /** For the user, who may have expected another address. */
  readonly note?: string | undefined;
  /** The other managers of its cluster, for the error if it does not answer. */
  readonly others?: readonly string[] | undefined;
};

const unbracketed = (address: string): string => address.replace(/^\[|\]$/g, '');

/** @param tls applies to TCP only. @throws CommandError for an invalid address. */
export function parseHost(text: string, tls?: Tls): Host {
  if (text.startsWith('unix://')) return { kind: 'unix', socketPath: text.slice('unix://'.length), text };
  if (text.startsWith('ssh://')) return { ...parseSsh(text), text };
  const match = /^tcp:\/\/(\[[^\]]+\]|[^:/]*)(?::(\d+))?\/?$/.exec(text);
  if (!match)
    throw new CommandError(
      `invalid daemon address ${text}: use unix:///path/to.sock, tcp://host:port or ssh://user@host`,
    );
  const address = unbracketed(match[1] ?? '') || '127.0.0.1';
  return { kind: 'tcp', address, port: Number(match[2] ?? (tls ? defaultTlsPort : defaultTcpPort)), text, tls };
}

function parseSsh(text: string): SshHost {
  if (/^ssh:\/\/[^/@]*:[^/]*@/.test(text))
    throw new CommandError('an ssh address cannot have a password: use a key, or let ssh ask for the password');
  // ssh may hand the names to a shell (ProxyCommand), and must not read them as options.
  const match = /^ssh:\/\/(?:(\w[\w.@-]*)@)?(\[[\w:.%]+\]|\w[\w.-]*)(?::(\d{1,5}))?(\/[^?#]*)?$/.exec(text);
  if (!match) throw new CommandError(`invalid daemon address ${text}: use ssh://[user@]host[:port][/path/to.sock]`);
  const [, user = '', address = '', port = '', path = ''] = match;
  return { kind: 'ssh', address: unbracketed(address), user, port, socketPath: path === '/' ? '' : path };
}
