/** Stands in for ssh and sshd on a lab's hosts. Each login has its own home and processes, so no script reaches this machine's. */
import assert from 'node:assert/strict';
import { execFile, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { shellWord } from '../../packages/skein/src/base/text/shell-word.ts';
import { callApi } from './api.ts';
import { type Cluster, eventually, skeinBinary } from './cluster.ts';

const timeoutMs = 90_000;
/** An administrator has a key for one user, who is root or may run sudo. */
const ssh = `#!/bin/sh
while [ "$1" != -- ]; do [ "$1" != -l ] || user=$2; shift; done
[ "$user" = "$KEY_FOR" ] || { echo Permission denied >&2; exit 255; }
exec "$(dirname "$0")/$2/login" "export SUDO_USER=$user; $3"
`;

/** Promotes or demotes a node, and waits until it and node1 act accordingly. */
export async function setRole(cluster: Cluster, host: string, role: 'manager' | 'worker'): Promise<void> {
  await cluster.mustAsync('node1', `docker node update --role ${role} ${host}`);
  const get = (from: string, path: string) => callApi(cluster.lab.host(from).paths.socket, 'GET', path);
  await eventually(
    `${host} is a ${role}`,
    async () =>
      ((await get(host, '/nodes')).status === 200) === (role === 'manager') &&
      /"Reachability":"reachable"/.test(JSON.stringify((await get('node1', `/nodes/${host}`)).body)) ===
        (role === 'manager'),
    90_000,
  );
}

export class SshKeys implements Disposable {
  readonly #cluster: Cluster;
  readonly #directory = mkdtempSync(join(tmpdir(), 'skein-keys-'));

  /** @param keys gets a file NAME.pub for each. @param skein the command that logins find. */
  constructor(cluster: Cluster, keys: readonly string[], skein = skeinBinary) {
    this.#cluster = cluster;
    for (const key of keys) execFileSync('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', this.#path(key)]);
    writeFileSync(this.#path('ssh'), ssh, { mode: 0o755 });
    for (const { name } of cluster.lab.hosts()) {
      mkdirSync(this.#path(name));
      writeFileSync(this.#path(name, 'passwd'), `root:x:0:0::${this.#path(name)}:/bin/sh\n`);
      this.install(name, skein);
      cluster.must('node1', `docker node update --label-add skein.ssh=ssh://root@${name} ${name}`);
    }
  }

  /** Sets the `skein` that logins find on a host. Without one, ssh does not reach the host. */
  install(name: string, skein: string | undefined): void {
    const host = this.#cluster.lab.host(name);
    const { file, arguments: words } = host.enter([
      ...['env', '-i', `HOME=${this.#path(name)}`],
      `PATH=${dirname(skein ?? '')}:${process.env.PATH}`,
      ...['unshare', '--pid', '--fork', '--mount-proc', '--kill-child'],
      ...['sh', '-c', 'mount --bind ~/passwd /etc/passwd && sh -c "$0"'],
    ]);
    const script = skein ? `exec ${[file, ...words].map(shellWord).join(' ')} "$1"` : 'echo No route >&2; exit 255';
    writeFileSync(this.#path(name, 'login'), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  }

  /** Runs `skein cluster …` as an administrator. @returns the exit code, a space, and all output. */
  cluster(words: string, skein = skeinBinary, via = 'node1', user = 'root'): Promise<string> {
    const host = user !== 'root' ? `ssh://${user}@${via}` : `unix://${this.#cluster.lab.host(via).paths.socket}`;
    const env = { PATH: `${this.#directory}:${process.env.PATH}`, HOME: this.#directory, KEY_FOR: user };
    const options = { cwd: this.#directory, env, timeout: timeoutMs };
    return new Promise((resolve) =>
      execFile(skein, ['-H', host, 'cluster', ...words.split(' ')], options, (error, stdout, stderr) =>
        resolve(`${error ? error.code : 0} ${stdout}${stderr}`),
      ),
    );
  }

  /** Writes NAME.pub with the beginning of another key, like a copy from a narrow window. */
  cutOff(key: string, name: string): void {
    writeFileSync(this.#path(`${name}.pub`), readFileSync(this.#path(`${key}.pub`)).subarray(0, 60));
  }

  fileOn = (host: string): string => this.#path(host, '.ssh/authorized_keys');

  fingerprint(key: string): string {
    return execFileSync('ssh-keygen', ['-lf', this.#path(`${key}.pub`)], { encoding: 'utf8' }).split(' ')[1] ?? '';
  }

  /** @returns the forced command that sshd would run for a key. */
  forced(host: string, key: string): string {
    const [, blob = ''] = readFileSync(this.#path(`${key}.pub`), 'utf8').split(' ');
    const lines = readFileSync(this.fileOn(host), 'utf8').split('\n');
    const command = /command="(.*)" /.exec(lines.find((line) => line.includes(blob)) ?? '')?.[1];
    return command ?? assert.fail(`${host} has no line for ${key}: ${lines}`);
  }

  /** Sends a GET through a forced command. @returns what has arrived so far, and all of it when the login has ended. */
  open(host: string, command: string, path: string) {
    const login = spawn(this.#path(host, 'login'), [command], { timeout: timeoutMs, killSignal: 'SIGKILL' });
    let said = '';
    for (const stream of [login.stdout, login.stderr])
      stream.on('data', (chunk) => {
        said += chunk;
      });
    // A refused login reads nothing.
    login.stdin.on('error', () => {});
    login.stdin.write(`GET ${path} HTTP/1.1\r\nHost: skein\r\nConnection: close\r\n\r\n`);
    const ended = once(login, 'close').then(([, signal]) => (signal ? assert.fail(`still open: ${said}`) : said));
    return { soFar: () => said, ended, input: login.stdin };
  }

  /** @returns the answer to a GET with a key, or why there is none. */
  get(host: string, key: string, path = '/version'): Promise<string> {
    return this.open(host, this.forced(host, key), path).ended;
  }

  #path(...names: string[]): string {
    return join(this.#directory, ...names);
  }

  [Symbol.dispose](): void {
    rmSync(this.#directory, { recursive: true });
  }
}
