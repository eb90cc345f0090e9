/** A lab whose hosts change their version of Skein, and what must hold afterwards. */
import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { basename } from 'node:path';
import { Lab } from '../../packages/skein/src/lab/index.ts';
import { type Cluster, defaultFlags, eventually, skeinBinary } from './cluster.ts';
import { type Release, releaseBinary } from './releases.ts';

export type Version = Release | 'current';

/** The limit of every wait. */
export const patienceMs = 90_000;

/** Runs `$0` without the two flags of a lab's daemons that the preview does not know. */
const withoutLaterFlags = `
for word; do
  shift
  case "$previous $word" in *--config-file* | *--host-cgroup*) ;; *) set -- "$@" "$word" ;; esac
  previous=$word
done
exec "$0" "$@"`;

/** @returns the command with which a lab starts this version. */
export function commandOf(version: Version): string[] {
  if (version === 'current') return [skeinBinary];
  return [...(version === 'preview' ? ['sh', '-c', withoutLaterFlags] : []), releaseBinary(version)];
}

/** Replaces the host's daemon. @throws SkeinError with the end of the log if the new one does not start. */
export async function changeVersion({ lab }: Cluster, host: string, version: Version): Promise<void> {
  const skein = commandOf(version);
  await lab.stopDaemon(host, 'SIGTERM');
  await new Lab({ name: basename(lab.paths.run), skein }).startDaemon(
    host,
    version === 'current' ? defaultFlags() : [],
  );
}

/** Runs a shell script on a host. @returns its output. @throws CommandError at the first command that fails. */
export const shell = (cluster: Cluster, host: string, script: string): string =>
  cluster.must(host, ['sh', '-ec', script]).trim();

/** One TCP connection to an echo server. It ends with the lab. */
export class EchoConnection {
  readonly #name: string;
  readonly #send: (text: string) => void;
  #received = '';

  /** @param pid of the container that connects; by default, the host does. */
  constructor(cluster: Cluster, host: string, address: string, port: number, pid?: string) {
    this.#name = `the connection from ${host} to ${address}:${port}`;
    const source = cluster.lab.host(host);
    const enter = pid === undefined ? [] : ['nsenter', `--target=${pid}`, '--net'];
    const command = source.enter([...enter, 'busybox', 'nc', address, String(port)]);
    const child = spawn(command.file, command.arguments, { env: source.environment });
    const note = (event: unknown): void => {
      this.#received += String(event);
    };
    child.stdout.on('data', note);
    child.stderr.on('data', note);
    child.stdin.on('error', note);
    this.#send = (text) => child.stdin.write(text);
  }

  async assertOpen(): Promise<void> {
    const line = `${randomUUID()}\n`;
    this.#send(line);
    await eventually(
      () => `${this.#name} echoes; it received:\n${this.#received}`,
      () => this.#received.includes(line),
      patienceMs,
    );
  }
}
