/** The only host of a lab with stored data. Its images have no shell, so files and connections reach a container through /proc. */
import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { forcedCommand } from '../../core/access/client.ts';
import { callApi } from '../../support/api.ts';
import { type Cluster, eventually } from '../../support/cluster.ts';
import { writeProxyImage } from '../../support/https/internet.ts';
import { writeImages } from '../../support/images.ts';
import { type Release, releases } from '../../support/releases.ts';
import { patienceMs } from '../../support/upgrade.ts';
import { entries } from './recording.ts';

export const hostName = 'node1';
export const hostAddress = '172.31.1.5';
export const site = 'shop.example.com';

interface Container {
  readonly Id: string;
  readonly State: { readonly Pid: number };
  readonly Config: { readonly Env: readonly string[] };
  readonly NetworkSettings: { readonly Networks: Readonly<Record<string, { readonly IPAddress: string }>> };
}

export class Host {
  readonly cluster: Cluster;
  /** The command that its user has. */
  readonly skein: string;
  readonly #release: Release;
  readonly #directory: string;

  /** @param directory has the entries of the release's recording. Scripts run in its project. */
  constructor(cluster: Cluster, skein: string, release: Release, directory: string) {
    this.cluster = cluster;
    this.skein = skein;
    this.#release = release;
    this.#directory = directory;
  }

  get dataRoot(): string {
    return this.cluster.lab.host(hostName).paths.data;
  }

  /** @returns whether its data is of this release, or of a later one. */
  isSince(first: Release): boolean {
    return releases.indexOf(this.#release) >= releases.indexOf(first);
  }

  at(entry: keyof typeof entries): string {
    return join(this.#directory, entries[entry]);
  }

  /** @returns the script's output. @throws CommandError at the first command that fails. */
  async shell(script: string, variables: readonly string[] = []): Promise<string> {
    const command = ['env', '-C', this.at('project'), ...variables, 'sh', '-ec', script];
    return (await this.cluster.mustAsync(hostName, command)).trim();
  }

  async get<Body>(path: string): Promise<Body> {
    const { status, body } = await callApi(this.cluster.lab.host(hostName).paths.socket, 'GET', path);
    assert.equal(status, 200, `GET ${path}: ${JSON.stringify(body)}`);
    return body as Body;
  }

  /** Waits until a container with this name runs, or a task of this service. */
  running(name: string): Promise<Container> {
    return eventually(
      `${name} runs`,
      async () => {
        const all = await this.get<{ Id: string; Names: string[] }[]>('/containers/json');
        const found = all.find(({ Names }) => Names[0]?.split('.')[0] === `/${name}`);
        const container = found && (await this.get<Container>(`/containers/${found.Id}/json`));
        // Until its exec, the process has the host's files.
        return container && readFileSync(`/proc/${container.State.Pid}/comm`, 'utf8') === 'app\n' && container;
      },
      patienceMs,
    );
  }

  /** @returns the path at which this machine sees the container's files. */
  async rootOf(name: string): Promise<string> {
    return `/proc/${(await this.running(name)).State.Pid}/root`;
  }

  async read(name: string, paths: readonly string[]): Promise<Record<string, string>> {
    const root = await this.rootOf(name);
    return Object.fromEntries(paths.map((path) => [path, readFileSync(root + path, 'utf8')]));
  }

  logs(container: string): Promise<string> {
    return this.shell(`docker logs --timestamps ${container}`);
  }

  /** `team` is deployed through the recorded line of the key `ci`. @param round becomes a variable of the service. */
  deploy(stack: 'shop' | 'team', round: number): Promise<string> {
    const variables = [`ROUND=${round}`];
    if (stack === 'team') {
      const role = this.forcedCommand('keys', 'ci').replace(/.*dial-stdio /, '');
      variables.push(...forcedCommand(this.#directory, role, this.skein));
    }
    const how = stack === 'shop' && this.isSince('0.2.0') ? '--compose' : '--detach=false --resolve-image never';
    return this.shell(`${this.skein} stack deploy ${how} -c ${stack}.yml ${stack}`, variables);
  }

  forcedCommand(entry: 'keys' | 'earlierKeys', name: string): string {
    const lines = readFileSync(this.at(entry), 'utf8');
    return new RegExp(`command="(.* --name=${name} .*)" `).exec(lines)?.[1] ?? assert.fail(`no ${name} in ${lines}`);
  }

  async loadProxy(name: string): Promise<void> {
    const archive = join(this.#directory, 'proxy.tar');
    await writeImages(archive, [{ ...(await writeProxyImage(this.#directory)), name }]);
    await this.shell(`docker load -i ${archive}`);
  }

  /** Waits until the proxy serves the site. @returns the fingerprint of its certificate. */
  certificate(): Promise<string> {
    const connect = `openssl s_client -connect ${hostAddress}:443 -servername ${site}`;
    return eventually(
      `the proxy serves ${site}`,
      async () => new X509Certificate(await this.cluster.mustAsync('outside', connect)).fingerprint256,
      patienceMs,
    );
  }
}
