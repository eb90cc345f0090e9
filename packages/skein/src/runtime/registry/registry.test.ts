import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { test } from 'node:test';
import { authorize, parseChallenge } from './auth.ts';
import { RegistryConnection, type RegistryRequest } from './connection.ts';
import { endpointsOf } from './endpoints.ts';
import { maximumDocumentBytes, mediaTypes } from './manifest.ts';
import { parseReference } from './references.ts';
import { resolveReference } from './resolve.ts';
import { defaultRegistrySettings, type RegistrySettings } from './settings.ts';
import { proxyFor } from './transport.ts';

test('a challenge is parsed with quoted and plain parameters', () => {
  assert.deepEqual(parseChallenge('Bearer realm="https://a/token",service=reg,scope="repository:x:pull,push"'), {
    scheme: 'bearer',
    parameters: { realm: 'https://a/token', service: 'reg', scope: 'repository:x:pull,push' },
  });
  assert.deepEqual(parseChallenge('Basic realm="a \\"b\\""'), { scheme: 'basic', parameters: { realm: 'a "b"' } });
});

const endpoints = async (domain: string, settings: Partial<RegistrySettings> = {}): Promise<string[]> => {
  const found = await endpointsOf(domain, { ...defaultRegistrySettings, ...settings });
  return found.map(({ url, isInsecure }) => `${url}${isInsecure ? ' without verification' : ''}`);
};

test('only registries on this machine and insecure ones may do without TLS', async () => {
  const open = (host: string): string[] =>
    ['https', 'http'].map((scheme) => `${scheme}://${host}/v2/ without verification`);
  for (const host of ['localhost', 'localhost:5000', '127.0.0.1:1', '127.9.9.9', '[::1]:5000'])
    assert.deepEqual(await endpoints(host), open(host));
  for (const host of ['127.example.com', '10.0.0.1:5000', 'localhost.evil.com', '[fe80::1]'])
    assert.deepEqual(await endpoints(host), [`https://${host}/v2/`]);
  for (const insecure of ['10.0.0.1:5000', '10.0.0.1', '10.0.0.0/8'])
    assert.deepEqual(await endpoints('10.0.0.1:5000', { insecure: [insecure] }), open('10.0.0.1:5000'));
  assert.deepEqual(await endpoints('10.0.0.1:5000', { insecure: ['10.0.0.1:80'] }), ['https://10.0.0.1:5000/v2/']);
});

test('mirrors are asked before Docker Hub, but not before other registries', async () => {
  const mirrors = ['https://mirror.example.com', 'http://10.0.0.1:5000/'];
  assert.deepEqual(await endpoints('docker.io', { mirrors }), [
    'https://mirror.example.com/v2/',
    'http://10.0.0.1:5000/v2/ without verification',
    'https://registry-1.docker.io/v2/',
  ]);
  assert.deepEqual(await endpoints('quay.io', { mirrors }), ['https://quay.io/v2/']);
});

test("hosts of no-proxy are reached directly, by the rules of Go's programs", () => {
  const noProxy = 'example.com, .lan,10.0.0.0/8,192.0.2.1,host:8443,*.corp';
  const settings = { httpProxy: 'http://p:1', httpsProxy: 'http://p:2', noProxy };
  const direct = [
    'http://example.com',
    'https://a.example.com',
    'https://x.lan',
    'http://10.1.2.3:5000',
    'http://192.0.2.1',
  ];
  direct.push('https://host:8443', 'https://a.corp', 'http://localhost:5000', 'http://127.0.0.1', 'https://[::1]:5000');
  for (const url of direct) assert.equal(proxyFor(new URL(url), settings), undefined, url);
  for (const url of ['https://lan', 'https://notexample.com', 'https://host', 'https://11.0.0.1'])
    assert.equal(proxyFor(new URL(url), settings), 'http://p:2', url);
  assert.equal(proxyFor(new URL('http://quay.io'), settings), 'http://p:1');
  assert.equal(proxyFor(new URL('http://quay.io'), { ...settings, noProxy: '*' }), undefined);
});

test('an unknown authentication scheme is rejected', async () => {
  const fetch = (): Promise<Response> => assert.fail('no request is due');
  await assert.rejects(authorize('Digest realm="x"', { scope: '', fetch }), /unsupported authentication scheme/);
});

test('an identity token is exchanged for a token of the registry', async () => {
  const fetch = (url: string, { method, headers, body }: RegistryRequest): Promise<Response> => {
    assert.equal(`${method} ${url}`, 'POST https://a.example/token');
    assert.equal(headers?.authorization, undefined);
    assert.deepEqual(Object.fromEntries(new URLSearchParams(String(body))), {
      grant_type: 'refresh_token',
      client_id: 'skein',
      service: 'reg',
      scope: 'repository:x:pull',
      refresh_token: 'T',
    });
    return Promise.resolve(Response.json({ access_token: 'fresh' }));
  };
  const auth = { username: '<token>', identitytoken: 'T' };
  const challenge = 'Bearer realm="https://a.example/token",service="reg"';
  assert.equal(await authorize(challenge, { scope: 'repository:x:pull', auth, fetch }), 'Bearer fresh');
});

test('reading an endless config or token from a registry stops', async () => {
  const config = { mediaType: mediaTypes.dockerConfig, digest: `sha256:${'a'.repeat(64)}`, size: 100 };
  const manifest = { schemaVersion: 2, mediaType: mediaTypes.ociManifest, config, layers: [] };
  let sent = 0;
  const flood = async (response: ServerResponse): Promise<void> => {
    for (; sent < maximumDocumentBytes * 8 && !response.destroyed; sent += 65_536) {
      if (!response.write(Buffer.alloc(65_536, ' '))) await once(response, 'drain').catch(() => undefined);
    }
    response.end();
  };
  let challenge = false;
  const server = createServer((request, response) => {
    if (request.url?.startsWith('/token') || request.url?.includes('/blobs/')) void flood(response);
    else if (challenge) response.writeHead(401, { 'www-authenticate': `Bearer realm="http://${host}/token"` }).end();
    else response.writeHead(200, { 'content-type': mediaTypes.ociManifest }).end(JSON.stringify(manifest));
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const host = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  try {
    for (challenge of [false, true]) {
      sent = 0;
      await assert.rejects(
        resolveReference(parseReference(`${host}/any:tag`), defaultRegistrySettings),
        challenge ? /document that is too large/ : /verification failed for digest/,
      );
      assert.ok(sent < maximumDocumentBytes * 4, `${sent} bytes were taken`);
    }
  } finally {
    server.closeAllConnections();
    server.close();
  }
});

test('a slow upload may take hours, and the registry minutes to verify it', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  let received = '';
  const server = createServer(async (request, response) => {
    for await (const chunk of request) received += chunk;
    if (request.method === 'PUT') t.mock.timers.tick(4 * 60_000);
    response.end();
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const host = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  async function* slowly(): AsyncGenerator<Uint8Array> {
    yield Buffer.from('first ');
    t.mock.timers.tick(6 * 3_600_000);
    yield Buffer.from('last');
  }
  try {
    await using connection = new RegistryConnection(host, defaultRegistrySettings, undefined);
    const url = `${(await connection.endpoint()).url}any/blobs/uploads/1`;
    assert.ok((await connection.fetch(url, { method: 'PATCH', body: slowly() })).ok);
    assert.ok((await connection.fetch(url, { method: 'PUT' })).ok);
    assert.equal(received, 'first last');
  } finally {
    server.closeAllConnections();
    server.close();
  }
});
