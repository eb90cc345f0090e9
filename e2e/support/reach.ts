/** Runs `skein service forward` and `skein capture` in a lab, also through a real sshd. */
import assert from 'node:assert/strict';
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempDisposableSync, writeFileSync } from 'node:fs';
import type { Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { connectTcpIn, NetworkNamespace } from '@skein/netlink';
import { type Cluster, eventually, skeinBinary } from './cluster.ts';
import { writeImages, writeLayer } from './images.ts';

const patienceMs = 60_000;
type Variables = Readonly<Record<string, string>>;

/** Starts a command in a process group of its own, so that `stop` can press Ctrl-C. */
export function startCommand(cluster: Cluster, host: string, words: readonly string[], variables: Variables = {}) {
  const target = cluster.lab.host(host);
  const { file, arguments: args } = target.enter(words);
  const env = { ...target.environment, ...variables };
  const child = spawn(file, args, { env, detached: true, stdio: ['ignore', 'pipe', 'pipe'] });
  const chunks: Buffer[] = [];
  let errors = '';
  child.stdout.on('data', (chunk: Buffer) => chunks.push(chunk));
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    errors += text;
  });
  let isOver = false;
  const closed = once(child, 'close').then(() => {
    isOver = true;
  });
  const ended = async (): Promise<number | null> => {
    await eventually(`the end of ${words.join(' ')}`, () => isOver, patienceMs);
    return child.exitCode;
  };
  const signal = (name: NodeJS.Signals): void => {
    if (child.pid && child.exitCode === null && child.signalCode === null) process.kill(-child.pid, name);
  };
  const output = (): Buffer => Buffer.concat(chunks);
  return {
    child,
    output,
    ended,
    errors: () => errors,
    /** Waits for text on standard error, or on standard output if that is text. */
    says: async (pattern: RegExp): Promise<RegExpExecArray> => {
      const text = () => `${errors}${chunks.length < 50 ? output() : ''}`;
      const look = () => isOver || (pattern.exec(text()) ?? assert.fail(errors));
      await eventually(`${words.join(' ')} says ${pattern}`, look, patienceMs);
      return pattern.exec(text()) ?? assert.fail(`it ended without ${pattern}: ${errors}`);
    },
    stop: (): Promise<number | null> => {
      signal('SIGINT');
      return ended();
    },
    async [Symbol.asyncDispose]() {
      signal('SIGKILL');
      child.stdout.resume();
      await closed;
    },
  };
}

export async function startForward(cluster: Cluster, host: string, words: readonly string[], variables?: Variables) {
  await using starting = new AsyncDisposableStack();
  const command = starting.use(startCommand(cluster, host, [skeinBinary, 'service', 'forward', ...words], variables));
  const port = Number((await command.says(/^Forwarding 127\.0\.0\.1:(\d+) /m))[1]);
  const connect = async (address = '127.0.0.1'): Promise<Socket> => {
    using namespace = NetworkNamespace.open(cluster.lab.host(host).networkNamespace);
    return Object.assign(await connectTcpIn(namespace, { address, port }), { allowHalfOpen: true });
  };
  starting.move();
  return { ...command, port, connect };
}

export async function startCapture(cluster: Cluster, host: string, words: readonly string[], variables?: Variables) {
  await using starting = new AsyncDisposableStack();
  const command = starting.use(startCommand(cluster, host, [skeinBinary, 'capture', ...words], variables));
  await command.says(/^Capturing /m);
  starting.move();
  return command;
}

/** @returns what tcpdump or tshark prints about a capture on its standard input. */
export function readCapture([program = '', ...words]: readonly string[], input: Buffer): string {
  // tshark does not read from the socket that Node gives it.
  const options = { input, encoding: 'utf8', maxBuffer: 2 ** 30 } as const;
  const { status, stdout, stderr } = spawnSync('sh', ['-c', 'cat | "$@" -r -', 'sh', program, ...words], options);
  assert.equal(status, 0, stderr);
  return stdout;
}

/** Starts an sshd on node1. @returns the variables with which `skein` and `ssh` on another host use it. */
export async function startSshd(cluster: Cluster, port: number, settings = '') {
  await using parts = new AsyncDisposableStack();
  const { path } = parts.use(mkdtempDisposableSync(join(tmpdir(), 'skein-ssh-')));
  const file = (name: string): string => join(path, name);
  for (const key of ['host', 'user']) execFileSync('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', file(key)]);
  writeFileSync(
    file('sshd_config'),
    `Port ${port}\nHostKey ${file('host')}\nAuthorizedKeysFile ${file('user.pub')}\nStrictModes no\nPidFile none
PasswordAuthentication no\nPermitUserRC no\nSetEnv PATH=${dirname(skeinBinary)}:/usr/bin:/bin HOME=${path}\n${settings}\n`,
  );
  writeFileSync(
    file('ssh_config'),
    `IdentityFile ${file('user')}\nUserKnownHostsFile ${file('known_hosts')}\nStrictHostKeyChecking accept-new
BatchMode yes\nInclude ${file('more_config')}\n`,
  );
  // ssh finds its configuration by the user's entry in /etc/passwd, not by HOME.
  writeFileSync(file('ssh'), `#!/bin/sh\nexec /usr/bin/ssh -F ${file('ssh_config')} "$@"\n`, { mode: 0o755 });
  const script = `mkdir -p /run/sshd; exec /usr/sbin/sshd -D -e -f ${file('sshd_config')}`;
  const sshd = parts.use(startCommand(cluster, 'node1', ['sh', '-c', script]));
  await sshd.says(/Server listening/);
  const address = `ssh://root@${cluster.lab.hosts()[0]?.address}:${port}`;
  const kept = parts.move();
  return {
    address,
    variables: { PATH: `${path}:${process.env.PATH}`, HOME: path, SKEIN_HOST: address },
    /** Sets further lines of ssh_config. */
    configure: (lines: string) => writeFileSync(file('more_config'), `${lines}\n`),
    logins: () => sshd.errors().match(/Accepted publickey/g)?.length ?? 0,
    [Symbol.asyncDispose]: () => kept.disposeAsync(),
  };
}

/** Loads an image that has only these files on all hosts. */
export async function loadBareImage(cluster: Cluster, name: string, files: Variables): Promise<void> {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-image-'));
  const [layer, archive] = [join(directory.path, 'layer.tar'), join(directory.path, 'image.tar')];
  await writeImages(archive, [{ name: `${name}:latest`, layers: [await writeLayer(layer, files)], config: {} }]);
  await Promise.all(cluster.lab.hosts().map((host) => cluster.mustAsync(host.name, `docker load -i ${archive}`)));
}

/** @returns the network namespace of a service's task on this host. */
export async function taskNamespace(cluster: Cluster, host: string, service: string): Promise<string> {
  const id = await cluster.mustAsync(host, `docker ps -q --filter label=com.docker.swarm.service.name=${service}`);
  const pid = await cluster.mustAsync(host, `docker inspect -f {{.State.Pid}} ${id.trim()}`);
  return `/proc/${pid.trim()}/ns/net`;
}
