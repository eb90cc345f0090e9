/** A small registry on loopback for tests, with token or basic authentication, ranges and simulated faults. */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { gzipSync } from 'node:zlib';
import { digestOf, hostPlatform, mediaTypes } from './manifest.ts';

export const credentials = { username: 'someone', password: 'secret' };
const token = 'the-token';

export interface TestRegistry extends AsyncDisposable {
  /** For example `127.0.0.1:12345`. */
  readonly host: string;
  /** All requests so far, such as `GET /v2/…`. */
  readonly requests: string[];
  /** Sees each request first. @returns true if it has answered. */
  intercept: (request: IncomingMessage, response: ServerResponse) => boolean;
  /** Adds an image. @returns digests of its index, config and layers. */
  add(name: string, tag: string, layers: readonly Buffer[]): { index: string; config: string; layers: string[] };
  /** Replaces the bytes of a blob, so that they no longer match its digest. */
  corrupt(digest: string): void;
  /** Interrupts the first transfer of a blob halfway. */
  cutOnce(digest: string): void;
  /** Closes the connection of the first request for a blob. */
  refuseOnce(digest: string): void;
}

export async function startRegistry(authentication: 'none' | 'token' | 'basic'): Promise<TestRegistry> {
  const documents = new Map<string, { mediaType: string; bytes: Buffer }>();
  const blobs = new Map<string, Buffer>();
  const cut = new Set<string>();
  const refused = new Set<string>();
  const requests: string[] = [];
  let host = '';
  let uploaded = Buffer.alloc(0);

  const authorized = (request: IncomingMessage, response: ServerResponse): boolean => {
    const given = request.headers.authorization;
    const basic = `Basic ${Buffer.from(`${credentials.username}:${credentials.password}`).toString('base64')}`;
    if (authentication === 'none') return true;
    if (authentication === 'basic' && given === basic) return true;
    if (authentication === 'token' && given === `Bearer ${token}`) return true;
    const challenge =
      authentication === 'basic'
        ? 'Basic realm="test"'
        : `Bearer realm="http://${host}/token",service="test",scope="repository:any:pull"`;
    response
      .writeHead(401, { 'www-authenticate': challenge })
      .end('{"errors":[{"code":"UNAUTHORIZED","message":"authentication required"}]}');
    return false;
  };

  const giveToken = (request: IncomingMessage, response: ServerResponse): void => {
    const basic = `Basic ${Buffer.from(`${credentials.username}:${credentials.password}`).toString('base64')}`;
    if (request.headers.authorization !== basic) response.writeHead(401).end();
    else response.writeHead(200, { 'content-type': 'application/json' }).end(JSON.stringify({ token }));
  };

  /** Gives one tag a page. */
  const giveTags = (response: ServerResponse, name: string, last: string): void => {
    const tags = [...documents.keys()]
      .flatMap((key) => (key.startsWith(`${name}/`) && !key.includes('sha256:') ? [key.slice(name.length + 1)] : []))
      .sort();
    const [next] = tags.filter((tag) => tag > last);
    const hasMore = next !== undefined && next !== tags.at(-1);
    response
      .writeHead(200, hasMore ? { link: `</v2/${name}/tags/list?last=${next}>; rel="next"` } : {})
      .end(JSON.stringify({ name, tags: next === undefined ? null : [next] }));
  };

  const giveBlob = (request: IncomingMessage, response: ServerResponse, digest: string, bytes: Buffer): void => {
    const from = Number(/^bytes=(\d+)-$/.exec(request.headers.range ?? '')?.[1] ?? 0);
    response.writeHead(from > 0 ? 206 : 200, { 'content-length': bytes.length - from });
    if (!cut.delete(digest)) {
      response.end(bytes.subarray(from));
      return;
    }
    response.write(bytes.subarray(from, Math.floor(bytes.length / 2)), () => setTimeout(() => response.destroy(), 50));
  };

  /** Uploads as dockerd makes them: POST, PATCH with the bytes, PUT with the digest. */
  const take = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    const chunks: Buffer[] = [];
    for await (const chunk of request) chunks.push(chunk as Buffer);
    const bytes = Buffer.concat(chunks);
    const url = new URL(request.url ?? '', 'http://registry');
    const [, name = '', tag] = /^\/v2\/(.+?)\/(?:manifests\/(.+)|blobs\/uploads\/)/.exec(url.pathname) ?? [];
    if (tag !== undefined) {
      const document = { mediaType: request.headers['content-type'] ?? '', bytes };
      for (const key of [tag, digestOf(bytes)]) documents.set(`${name}/${key}`, document);
    } else if (request.method === 'PATCH') uploaded = bytes;
    else if (request.method === 'PUT') {
      if (digestOf(uploaded) !== url.searchParams.get('digest')) return void response.writeHead(400).end();
      blobs.set(digestOf(uploaded), uploaded);
    }
    response.writeHead(request.method === 'PUT' ? 201 : 202, { location: `/v2/${name}/blobs/uploads/1?state=x` }).end();
  };

  const server: Server = createServer((request, response) => {
    const url = request.url ?? '';
    requests.push(`${request.method} ${url}`);
    if (registry.intercept(request, response)) return undefined;
    if (url.startsWith('/token')) return giveToken(request, response);
    if (!authorized(request, response)) return undefined;
    if (['POST', 'PATCH', 'PUT'].includes(request.method ?? '')) {
      take(request, response).catch(() => response.destroy());
      return undefined;
    }
    if (url === '/v2/') {
      response.writeHead(200).end();
      return undefined;
    }
    const [, listed, last = ''] = /^\/v2\/(.+)\/tags\/list(?:\?last=(.+))?$/.exec(url) ?? [];
    if (listed !== undefined) return giveTags(response, listed, last);
    const [, name = '', kind = '', reference = ''] = /^\/v2\/(.+)\/(manifests|blobs)\/(.+)$/.exec(url) ?? [];
    const document = documents.get(`${name}/${reference}`);
    if (kind === 'manifests' && document) {
      response
        .writeHead(200, { 'content-type': document.mediaType, 'docker-content-digest': digestOf(document.bytes) })
        .end(document.bytes);
      return undefined;
    }
    const blob = blobs.get(reference);
    if (refused.delete(reference)) return void response.destroy();
    if (kind === 'blobs' && blob) return giveBlob(request, response, reference, blob);
    response.writeHead(404).end('{"errors":[{"code":"MANIFEST_UNKNOWN","message":"manifest unknown"}]}');
    return undefined;
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  host = `127.0.0.1:${(server.address() as AddressInfo).port}`;

  const registry: TestRegistry = {
    intercept: () => false,
    host,
    requests,
    add: (name, tag, layers) => {
      const image = packImage(layers);
      for (const [digest, bytes] of image.blobs) blobs.set(digest, bytes);
      for (const [digest, document] of image.documents) documents.set(`${name}/${digest}`, document);
      const index = image.documents.get(image.index);
      if (index) documents.set(`${name}/${tag}`, index);
      return image;
    },
    corrupt: (digest) => {
      const bytes = Buffer.from(blobs.get(digest) ?? []);
      bytes[bytes.length - 1] = (bytes.at(-1) ?? 0) ^ 0xff;
      blobs.set(digest, bytes);
    },
    cutOnce: (digest) => cut.add(digest),
    refuseOnce: (digest) => refused.add(digest),
    [Symbol.asyncDispose]: async () => {
      server.closeAllConnections();
      await new Promise<void>((resolve) => server.close(() => resolve()));
    },
  };
  return registry;
}

/** @returns an image with gzipped layers: config, manifest, and an index that also lists another platform. */
export function packImage(layers: readonly Buffer[]): {
  index: string;
  config: string;
  manifest: string;
  layers: string[];
  blobs: Map<string, Buffer>;
  documents: Map<string, { mediaType: string; bytes: Buffer }>;
} {
  const packed = layers.map((layer) => gzipSync(layer));
  const config = Buffer.from(
    JSON.stringify({
      ...hostPlatform(),
      created: '2026-11-25T00:00:00Z',
      config: { Cmd: ['sh'], Env: ['FROM=registry'] },
      rootfs: { type: 'layers', diff_ids: layers.map(digestOf) },
      history: layers.map((_, number) => ({ created_by: `step ${number}` })),
    }),
  );
  const describe = (mediaType: string, bytes: Buffer): { mediaType: string; digest: string; size: number } => ({
    mediaType,
    digest: digestOf(bytes),
    size: bytes.length,
  });
  const manifest = Buffer.from(
    JSON.stringify({
      schemaVersion: 2,
      mediaType: mediaTypes.dockerManifest,
      config: describe(mediaTypes.dockerConfig, config),
      layers: packed.map((bytes) => describe(mediaTypes.dockerLayerGzip, bytes)),
    }),
  );
  const entry = describe(mediaTypes.dockerManifest, manifest);
  const foreign = { ...entry, digest: `sha256:${'f'.repeat(64)}`, platform: { os: 'linux', architecture: 's390x' } };
  const index = Buffer.from(
    JSON.stringify({
      schemaVersion: 2,
      mediaType: mediaTypes.dockerManifestList,
      manifests: [foreign, { ...entry, platform: hostPlatform() }],
    }),
  );
  return {
    index: digestOf(index),
    config: digestOf(config),
    manifest: digestOf(manifest),
    layers: packed.map(digestOf),
    blobs: new Map([config, ...packed].map((bytes) => [digestOf(bytes), bytes])),
    documents: new Map([
      [digestOf(index), { mediaType: mediaTypes.dockerManifestList, bytes: index }],
      [digestOf(manifest), { mediaType: mediaTypes.dockerManifest, bytes: manifest }],
    ]),
  };
}
