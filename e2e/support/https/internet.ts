/** The internet of a lab with HTTPS: Pebble and DNS on the host `outside`, and real Caddy as the proxy's image. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { defaultProxyImage } from '../../../packages/skein/src/base/containers/proxy-image.ts';
import { outsideAddresses } from '../../../packages/skein/src/lab/underlay.ts';
import { type Cluster, eventually, type Outcome } from '../cluster.ts';
import { condaProgram } from '../conda.ts';
import { type Image, layerOf, programFiles, writeImages, writeLayer } from '../images.ts';
import { until } from '../patience.ts';
import { writeUbuntuRootfs } from '../ubuntu.ts';
import { type Pace, type Visits, visitingNotice } from './visitors.ts';

const [outsideAddress] = outsideAddresses('ipv4').outside;
export const caddy = condaProgram('caddy');

/** Answers with its service's name, the path and the client's address. It listens a second after its start, as applications do. */
const application = `sleep 1
printf '{\\n admin off\\n}\\n:%s {\\n respond "%s {uri} {header.X-Forwarded-For} {header.X-Forwarded-Proto}"\\n}\\n' "\${PORT:-8080}" "$NAME" >/tmp/Caddyfile
exec caddy run --config /tmp/Caddyfile`;
/** Switches the protocol, and then echoes. */
const echo = `while read -r line && [ \${#line} -gt 1 ]; do :; done
printf 'HTTP/1.1 101 Switching Protocols\\r\\nConnection: Upgrade\\r\\nUpgrade: websocket\\r\\n\\r\\n'
exec cat`;

/** @returns a stand-in for the proxy's image, with conda-forge's Caddy. */
export async function writeProxyImage(directory: string): Promise<Image> {
  // Caddy needs the loader of the C library, although ldd lists nothing.
  const files = { '/usr/bin/caddy': caddy.path, ...programFiles('/bin/true') };
  const layer = await writeLayer(join(directory, 'caddy.tar'), files);
  return { name: defaultProxyImage.tag, layers: [layer], config: { Env: ['PATH=/usr/bin:/bin'] } };
}

export class Internet implements Disposable {
  readonly #cluster: Cluster;
  readonly directory = mkdtempSync(join(tmpdir(), 'skein-https-'));
  readonly authority = `https://${outsideAddress}:14000/dir`;
  readonly #names: Record<string, readonly string[]> = {};

  private constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  /**
   * @param options.images loads the proxy's image, `app` and `echo` on all nodes.
   * @param options.certificateSeconds the lifetime of certificates, in place of Pebble's own.
   */
  static async start(cluster: Cluster, { images = true, certificateSeconds = 0 } = {}): Promise<Internet> {
    const internet = new Internet(cluster);
    await Promise.all([internet.#serve(certificateSeconds), images && internet.#loadImages()]);
    return internet;
  }

  /** For `skein swarm update`. */
  get flags(): string {
    return `--https-authority ${this.authority} --https-authority-root ${this.at('server.crt')}`;
  }

  /** The number of certificates that Pebble has issued. */
  get issued(): number {
    return readFileSync(this.at('pebble.log'), 'utf8').split('Issued certificate serial').length - 1;
  }

  addressOf(host: string): string {
    return this.#cluster.lab.hosts().find(({ name }) => name === host)?.address ?? assert.fail(`no ${host}`);
  }

  at(name: string): string {
    return join(this.directory, name);
  }

  /** @param hosts by default, all nodes. */
  register(names: readonly string[], hosts = this.#cluster.lab.hosts().map(({ name }) => name)): void {
    for (const name of names) this.#names[name] = hosts.map((host) => this.addressOf(host));
    writeFileSync(this.at('names.new'), JSON.stringify(this.#names));
    renameSync(this.at('names.new'), this.at('names.json'));
  }

  /** Resolves when Pebble has carried out a request with such a path and body. The leader never gets that answer. */
  async hold(path: RegExp): Promise<void> {
    rmSync(this.at('held'), { force: true });
    writeFileSync(this.at('hold'), path.source);
    await eventually(`a request for ${path}`, () => existsSync(this.at('held')) || undefined, 120_000, 20);
  }

  /** Asks from outside, and trusts only Pebble's root. @param host the node to ask, in place of any in DNS. */
  curl(url: string, host = '', ...flags: string[]): Promise<Outcome> {
    const to = host ? ['--connect-to', `::${this.addressOf(host)}:`] : [];
    return this.#cluster.runAsync('outside', [
      'curl',
      '-sS',
      '-m',
      '40',
      '--cacert',
      this.at('root.crt'),
      ...to,
      ...flags,
      url,
    ]);
  }

  /** Asks these nodes for web.example.com during the action, and keeps WebSockets to chat.example.com. */
  async visit(nodes: readonly string[], pace: Pace, action: () => Promise<unknown>): Promise<Visits> {
    const program = [process.execPath, join(import.meta.dirname, 'visitors.ts'), this.at('root.crt'), pace];
    const addresses = nodes.map((each) => this.addressOf(each));
    const visitors = this.#cluster.start('outside', [...program, 'web.example.com', 'chat.example.com', ...addresses]);
    await until(
      () => `the visitors begin: ${visitors.stderrSoFar()}`,
      () => visitors.stderrSoFar().includes(visitingNotice),
    );
    await action().finally(() => visitors.stop());
    return JSON.parse((await visitors.finished).stdout) as Visits;
  }

  /** The programs end with the lab. */
  [Symbol.dispose](): void {
    rmSync(this.directory, { recursive: true, force: true });
  }

  async #serve(certificateValidityPeriod: number): Promise<void> {
    const outside = this.#cluster.lab.host('outside');
    const [certificate, privateKey] = [this.at('server.crt'), this.at('server.key')];
    selfSign(certificate, privateKey, `IP:${outsideAddress}`);
    const ports = { listenAddress: '127.0.0.1:14001', managementListenAddress: ':15000', httpPort: 80, tlsPort: 443 };
    const settings = { ...ports, certificate, privateKey, certificateValidityPeriod };
    writeFileSync(this.at('pebble.json'), JSON.stringify({ pebble: settings }));
    this.register([]);
    await outside.start([process.execPath, join(import.meta.dirname, 'outside.ts'), this.directory], outside.paths.log);
    // Pebble rejects 5 % of the nonces, as it does by default. Each order has to pass a challenge.
    const pebble = ['env', 'PEBBLE_VA_NOSLEEP=1', 'PEBBLE_AUTHZREUSE=0', 'pebble', '-dnsserver', '127.0.0.1:53'];
    await outside.start([...pebble, '-config', this.at('pebble.json')], this.at('pebble.log'));
    const ask = (port: number, path: string) =>
      this.#cluster.mustAsync('outside', `curl -fsS --cacert ${certificate} https://${outsideAddress}:${port}${path}`);
    await eventually('Pebble answers', () => ask(14000, '/dir'));
    writeFileSync(this.at('root.crt'), await eventually("Pebble's root", () => ask(15000, '/roots/0')));
  }

  async #loadImages(): Promise<void> {
    await writeUbuntuRootfs(this.at('rootfs.tar'));
    const [base, proxy] = [await layerOf(this.at('rootfs.tar')), await writeProxyImage(this.directory)];
    const Env = ['PATH=/usr/bin:/bin'];
    const images = [
      proxy,
      { name: 'app:latest', layers: [...proxy.layers, base], config: { Env, Cmd: ['sh', '-c', application] } },
      {
        name: 'echo:latest',
        layers: [base],
        config: { Env, Cmd: ['nc', '-ll', '-p', '8080', '-e', 'sh', '-c', echo], StopSignal: 'SIGKILL' },
      },
    ];
    await writeImages(this.at('images.tar'), images);
    const hosts = this.#cluster.lab.hosts();
    await Promise.all(
      hosts.map(({ name }) => this.#cluster.mustAsync(name, `docker load -qi ${this.at('images.tar')}`)),
    );
  }
}

/** @param names as OpenSSL writes them: `DNS:a.example,DNS:b.example`. */
export function selfSign(certificate: string, key: string, names: string): void {
  const kind = '-x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90 -subj /O=Own'.split(' ');
  execFileSync('openssl', ['req', ...kind, '-keyout', key, '-out', certificate, '-addext', `subjectAltName=${names}`], {
    stdio: 'pipe',
  });
}
