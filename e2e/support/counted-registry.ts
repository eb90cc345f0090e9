/** Debian's docker-registry on the loopback of each lab host, behind one proxy that counts and slows what it sends. */
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer, type IncomingMessage, request, type ServerResponse } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { tarOf } from '../../packages/skein/src/runtime/container/testing/image.ts';
import { digestOf, hostPlatform, mediaTypes } from '../../packages/skein/src/runtime/registry/manifest.ts';
import { packImage } from '../../packages/skein/src/runtime/registry/testing.ts';
import { type Cluster, eventually } from './cluster.ts';
import { ownRegistry } from './login-spy.ts';
import { writeUbuntuRootfs } from './ubuntu.ts';

/** Engines trust a registry on loopback without TLS. */
const forwarder = `const net = require('net');
net.createServer((near) => require('stream').pipeline(near, net.connect(process.argv[1]), near, () => {}))
  .listen(${ownRegistry.split(':')[1]}, '127.0.0.1', () => console.error('listening'));`;

export class CountedRegistry implements AsyncDisposable {
  /** Bytes of the answers' bodies. */
  sent = 0;
  /** For all hosts together. */
  bytesPerSecond = Number.POSITIVE_INFINITY;
  isOff = false;
  readonly #parts = new AsyncDisposableStack();
  readonly #folder = this.#parts.use(mkdtempDisposableSync(join(tmpdir(), 'skein-registry-'))).path;
  readonly #socket = join(this.#folder, 'registry.sock');
  #busyUntil = 0;

  /** Repositories below `private/` need the login of `logIn`. */
  static async start(cluster: Cluster, hosts: readonly string[]): Promise<CountedRegistry> {
    const registry = new CountedRegistry();
    try {
      await registry.#start(cluster, hosts);
    } catch (error) {
      await registry[Symbol.asyncDispose]();
      throw error;
    }
    return registry;
  }

  /** Adds the image `ubuntu` with layers of random bytes. @returns its name with the digest of an index, and its size. */
  async add(repository: string, layerBytes: readonly number[]): Promise<{ name: string; size: number }> {
    const layers = await Promise.all(layerBytes.map((size, index) => tarOf({ [`layer-${index}`]: randomBytes(size) })));
    const { blobs, documents, manifest } = packImage([readFileSync(join(this.#folder, 'base.tar')), ...layers]);
    for (const [digest, bytes] of blobs) {
      const { pathname, search } = new URL(await this.#send('POST', `/v2/${repository}/blobs/uploads/`));
      await this.#send('PUT', `${pathname}${search}&digest=${digest}`, bytes);
    }
    const { mediaType = '', bytes = Buffer.alloc(0) } = documents.get(manifest) ?? {};
    await this.#send('PUT', `/v2/${repository}/manifests/${manifest}`, bytes, mediaType);
    const manifests = [{ mediaType, digest: manifest, size: bytes.length, platform: hostPlatform() }];
    const index = JSON.stringify({ schemaVersion: 2, mediaType: mediaTypes.dockerManifestList, manifests });
    await this.#send('PUT', `/v2/${repository}/manifests/latest`, index, mediaTypes.dockerManifestList);
    const size = [...blobs.values()].reduce((sum, { length }) => sum + length, 0);
    return { name: `${ownRegistry}/${repository}:latest@${digestOf(index)}`, size };
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#parts.disposeAsync();
  }

  async #start(cluster: Cluster, hosts: readonly string[]): Promise<void> {
    const [settings, front] = [join(this.#folder, 'registry.yml'), join(this.#folder, 'front.sock')];
    const storage = { filesystem: { rootdirectory: join(this.#folder, 'storage') } };
    writeFileSync(settings, JSON.stringify({ version: 0.1, storage, http: { net: 'unix', addr: this.#socket } }));
    const child = spawn('docker-registry', ['serve', settings], { stdio: 'ignore' });
    await once(child, 'spawn');
    this.#parts.defer(() => void child.kill());
    const proxy = createServer((asked, answer) => void this.#pass(asked, answer).catch(() => answer.destroy()));
    this.#parts.defer(() => proxy.close().closeAllConnections());
    await once(proxy.listen(front), 'listening');
    const started = hosts.map((host) => cluster.start(host, [process.execPath, '-e', forwarder, front]));
    for (const each of started) this.#parts.defer(async () => void (await each.stop()));
    await writeUbuntuRootfs(join(this.#folder, 'base.tar'));
    await eventually(
      'the registry listens',
      () => existsSync(this.#socket) && started.every((each) => each.stderrSoFar().includes('listening')),
    );
  }

  async #pass(asked: IncomingMessage, answer: ServerResponse): Promise<void> {
    const { method, url: path = '', headers } = asked;
    if (this.isOff) return void answer.destroy();
    if (path.startsWith('/v2/private/') && headers.authorization !== `Basic ${btoa('admin:secret')}`)
      return void answer.writeHead(401, { 'www-authenticate': 'Basic realm="a"' }).end('{}');
    const passed = asked.pipe(request({ socketPath: this.#socket, method, path, headers }));
    const [found] = (await once(passed, 'response')) as [IncomingMessage];
    await pipeline(found, (body) => this.#counted(body), answer.writeHead(found.statusCode ?? 500, found.headers));
  }

  async *#counted(body: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
    for await (const chunk of body) {
      const now = performance.now();
      this.#busyUntil = Math.max(now, this.#busyUntil) + (1000 * chunk.length) / this.bytesPerSecond;
      if (this.#busyUntil > now + 20) await sleep(this.#busyUntil - now - 20);
      this.sent += chunk.length;
      yield chunk;
    }
  }

  /** @returns the answer's location. */
  async #send(
    method: string,
    path: string,
    body?: Buffer | string,
    type = 'application/octet-stream',
  ): Promise<string> {
    const sent = request({ socketPath: this.#socket, method, path, headers: { 'content-type': type } }).end(body);
    const [answer] = (await once(sent, 'response')) as [IncomingMessage];
    const text = (await answer.toArray()).join('');
    if ((answer.statusCode ?? 500) >= 300) throw new Error(`${method} ${path}: ${answer.statusCode} ${text}`);
    return answer.headers.location ?? '';
  }
}
