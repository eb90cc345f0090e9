/** One machine stands in for the internet. It runs a registry for Docker Hub's names, a DNS server and an ACME server. */
import { createHash } from 'node:crypto';
import { statSync } from 'node:fs';
import { eventually } from '../../../packages/skein/src/base/testing.ts';
import type { Image } from '../../support/images.ts';
import { serveNames } from '../cloud-image.ts';
import type { Container } from '../container.ts';
import type { Ethernet } from '../ethernet.ts';

const registry = 'registry-1.docker.io';
const acmePort = 14000;
const managementPort = 15000;

const pebble = {
  listenAddress: `0.0.0.0:${acmePort}`,
  managementListenAddress: `0.0.0.0:${managementPort}`,
  certificate: '/root/server.crt',
  privateKey: '/root/server.key',
  httpPort: 80,
  tlsPort: 443,
};

const registrySettings = {
  version: '0.1',
  storage: { filesystem: { rootdirectory: '/var/lib/images' } },
  http: { addr: ':443', tls: { certificate: pebble.certificate, key: pebble.privateKey } },
};

/** Without these variables, Pebble delays and rejects requests at random. */
const start = (address: string): string => `set -e
key='-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2'
openssl req -x509 $key -keyout ca.key -out ca.crt -subj /CN=internet
openssl req -x509 $key -keyout server.key -out server.crt -subj /CN=server -CA ca.crt -CAkey ca.key \\
  -addext subjectAltName=DNS:${registry},IP:${address} -addext basicConstraints=CA:FALSE
echo '${JSON.stringify({ pebble })}' >pebble.json
echo '${JSON.stringify(registrySettings)}' >registry.yml
systemd-run --unit pebble -E PEBBLE_VA_NOSLEEP=1 -E PEBBLE_WFE_NONCEREJECT=0 pebble -config /root/pebble.json
systemd-run --unit images docker-registry serve /root/registry.yml`;

const curl = 'curl -fsS --cacert /root/ca.crt';

export class Internet {
  readonly #machine: Container;

  private constructor(machine: Container) {
    this.#machine = machine;
  }

  static async boot(ethernet: Ethernet): Promise<Internet> {
    const machine = await ethernet.bootContainer('internet');
    await machine.run(`: >/etc/resolv.conf; ${start(machine.address)}`);
    await machine.run(`echo '${machine.address} ${registry}' >>/etc/hosts`);
    await serveNames(machine);
    const internet = new Internet(machine);
    const ask = `${curl} https://${machine.address}/v2/ ${internet.acmeDirectory}`;
    await eventually('the registry and Pebble answer', async () => (await machine.run(ask)).includes('newOrder'));
    return internet;
  }

  get address(): string {
    return this.#machine.address;
  }

  get acmeDirectory(): string {
    return `https://${this.#machine.address}:${acmePort}/dir`;
  }

  /** @returns the certificate that has signed those of the registry and of the ACME server. */
  authority(): Promise<string> {
    return this.#machine.run('cat ca.crt');
  }

  /** Gives names, separated by spaces, to servers. The ACME server and the visitor learn them, and the visitor trusts that server's certificates. */
  async register(domains: string, servers: readonly Container[], visitor: Container): Promise<void> {
    const records = servers.map(({ address }) => `${address} ${domains}`).join('\n');
    for (const machine of [this.#machine, visitor]) await machine.run(`echo '${records}' >>/etc/hosts`);
    await trust(visitor, await this.#machine.run(`${curl} https://${this.#machine.address}:${managementPort}/roots/0`));
  }

  /** Lets a server trust the registry, as it would a company's. */
  async connect(server: Container): Promise<void> {
    await trust(server, await this.authority());
  }

  async publish({ name, layers, config }: Image): Promise<void> {
    const [path = '', tag] = name.split(':');
    const repository = `https://${this.#machine.address}/v2/${path.includes('/') ? path : `library/${path}`}`;
    const upload = (file: string, digest: string): Promise<string> =>
      this.#machine.run(`place=$(${curl} -X POST -w '%header{location}' ${repository}/blobs/uploads/) &&
        ${curl} -T ${file} "$place&digest=${digest}"`);
    for (const layer of layers) {
      this.#machine.give(layer.path, 'layer');
      await upload('/tmp/share/layer', layer.digest);
    }
    const rootfs = { type: 'layers', diff_ids: layers.map(({ digest }) => digest) };
    const architecture = process.arch === 'x64' ? 'amd64' : process.arch;
    const description = `${JSON.stringify({ architecture, os: 'linux', config, rootfs })}\n`;
    const digest = `sha256:${createHash('sha256').update(description).digest('hex')}`;
    await this.#machine.run(`cat >description <<'END'\n${description}END`);
    await upload('description', digest);
    const type = 'application/vnd.oci.image';
    const manifest = {
      schemaVersion: 2,
      mediaType: `${type}.manifest.v1+json`,
      config: { mediaType: `${type}.config.v1+json`, digest, size: Buffer.byteLength(description) },
      layers: layers.map(({ path, digest }) => ({
        mediaType: `${type}.layer.v1.tar`,
        digest,
        size: statSync(path).size,
      })),
    };
    await this.#machine.run(
      `${curl} -X PUT -H 'Content-Type: ${manifest.mediaType}' -d '${JSON.stringify(manifest)}' ${repository}/manifests/${tag}`,
    );
  }
}

async function trust(machine: Container, certificate: string): Promise<void> {
  await machine.run(`echo '${certificate}' >/usr/local/share/ca-certificates/own.crt && update-ca-certificates`);
}
