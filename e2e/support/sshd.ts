/** OpenSSH on both sides, over loopback: logins that lead to the sockets of a lab's daemons. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { dirname, join } from 'node:path';
import { skeinBinary } from './cluster.ts';

/** Writes keys, and an `ssh` that uses them, into a directory. @returns the environment of a user who has them. */
export function prepareSsh(directory: string): { PATH: string; HOME: string } {
  const file = (name: string): string => join(directory, name);
  for (const key of ['host', 'user']) execFileSync('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', file(key)]);
  writeFileSync(file('known_hosts'), `node1 ${readFileSync(file('host.pub'))}`);
  writeFileSync(
    file('ssh_config'),
    `IdentityFile ${file('user')}\nUserKnownHostsFile ${file('known_hosts')}\nHostKeyAlias node1\nBatchMode yes\n`,
  );
  // ssh finds its configuration by the user's entry in /etc/passwd, not by HOME.
  writeFileSync(file('ssh'), `#!/bin/sh\nexec /usr/bin/ssh -F ${file('ssh_config')} "$@"\n`, { mode: 0o755 });
  mkdirSync('/run/sshd', { recursive: true });
  return { PATH: `${directory}:${process.env.PATH}`, HOME: directory };
}

export interface Sshd extends AsyncDisposable {
  readonly url: string;
  readonly logins: { total: number; open: number };
}

/** @param admit a login waits for it, and gets its number. */
export async function startSshd(directory: string, socket: string, admit: (login: number) => unknown): Promise<Sshd> {
  const logins = { total: 0, open: 0 };
  const waiting = new Set<Socket>();
  const server = createServer({ pauseOnConnect: true }, async (connection) => {
    logins.open++;
    waiting.add(connection);
    await admit(++logins.total);
    waiting.delete(connection);
    const sshd = spawn('/usr/sbin/sshd', ['-i', '-e', '-f', configuration], {
      stdio: [connection, connection, 'ignore'],
    });
    sshd.once('exit', () => logins.open--);
    connection.destroy();
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const configuration = join(directory, `sshd_config.${port}`);
  writeFileSync(
    configuration,
    `HostKey ${directory}/host\nAuthorizedKeysFile ${directory}/user.pub\nStrictModes no\nPermitRootLogin prohibit-password
PasswordAuthentication no\nKbdInteractiveAuthentication no\nPermitUserRC no
SetEnv PATH=${dirname(skeinBinary)}:/usr/bin:/bin SKEIN_HOST=unix://${socket} HOME=${directory}/remote\n`,
  );
  return {
    url: `ssh://root@127.0.0.1:${port}`,
    logins,
    async [Symbol.asyncDispose]() {
      for (const connection of waiting) connection.destroy();
      await server[Symbol.asyncDispose]();
    },
  };
}
