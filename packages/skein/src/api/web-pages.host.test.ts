import assert from 'node:assert/strict';
import { request } from 'node:http';
import { describe, it } from 'node:test';
import { FakeEngine, fakeOverlay } from './testing/fake-engine.ts';

interface Request {
  readonly method: string;
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string;
}

/** Sends a request over TCP. @returns the status (101 for an upgrade), the names of the headers and the body. */
function send(port: number, { method, path, headers = {}, body }: Request) {
  return new Promise<{ status: number; headers: string[]; text: string }>((resolve, reject) => {
    const sent = request({ host: '127.0.0.1', port, method, path, headers, agent: false }, (response) => {
      let text = '';
      response.on('data', (chunk) => {
        text += String(chunk);
      });
      response.on('end', () =>
        resolve({ status: response.statusCode ?? 0, headers: Object.keys(response.headers), text }),
      );
    });
    sent.on('upgrade', (_response, socket) => {
      socket.destroy();
      resolve({ status: 101, headers: [], text: '' });
    });
    sent.on('error', reject);
    sent.end(body);
  });
}

/** The headers that browsers add to a page's requests. */
const pages: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  'a form or fetch() of another site': { Origin: 'http://evil.example' },
  'a sandboxed frame': { Origin: 'null' },
  'a page of this host': { Origin: 'http://localhost:8080', 'Sec-Fetch-Site': 'same-site' },
  'an image of another site': { 'Sec-Fetch-Site': 'cross-site' },
  'DNS rebinding': { Host: 'evil.example:2375' },
};
const upgrade = { Connection: 'Upgrade', Upgrade: 'tcp' };
const requests: readonly Request[] = [
  { method: 'GET', path: '/swarm' },
  { method: 'POST', path: '/containers/one/stop' },
  { method: 'POST', path: '/containers/one/attach?stream=1&stdin=1', headers: upgrade },
  { method: 'GET', path: '/containers/one/attach/ws', headers: { ...upgrade, Upgrade: 'websocket' } },
  { method: 'POST', path: '/images/load', headers: { 'Content-Type': 'text/plain' }, body: 'archive' },
  { method: 'PUT', path: '/containers/one/archive?path=/', body: 'archive' },
  { method: 'POST', path: '/volumes/create', headers: { 'Content-Type': 'application/json' }, body: '{"Name":"vol"}' },
  { method: 'DELETE', path: '/containers/one?force=1' },
  { method: 'OPTIONS', path: '/containers/create', headers: { 'Access-Control-Request-Method': 'POST' } },
];

const network = fakeOverlay();

describe('the API on TCP', () => {
  it('refuses every request that a web page can send, and answers no CORS preflight', async () => {
    await using engine = await FakeEngine.start({ tcp: [{ host: '127.0.0.1', port: 0 }] });
    engine.addContainer('1'.repeat(64), 'one', network);
    for (const [page, headers] of Object.entries(pages)) {
      for (const each of requests) {
        const answer = await send(engine.port, { ...each, headers: { ...each.headers, ...headers } });
        const where = `${page}: ${each.method} ${each.path}: ${answer.status} ${answer.text}`;
        assert.equal(answer.status, 403, where);
        assert.match(
          answer.text,
          /may come from a web page \((Origin|Sec-Fetch-Site|Host): .*use its unix socket/,
          where,
        );
        assert.deepEqual(
          answer.headers.filter((name) => name.startsWith('access-control-')),
          [],
          where,
        );
      }
    }
    const containers = (await engine.request('GET', '/containers/json')).json as unknown[];
    assert.equal(containers.length, 1, 'the container runs on');
  });

  it('serves other clients by any local name of the host', async () => {
    await using engine = await FakeEngine.start({ tcp: [{ host: '127.0.0.1', port: 0 }] });
    for (const host of ['127.0.0.1:2375', 'localhost:2375', 'localhost', '[::1]:2375', '10.0.0.7', 'docker:2375']) {
      const { status, text } = await send(engine.port, { method: 'GET', path: '/_ping', headers: { Host: host } });
      assert.deepEqual([status, text], [200, 'OK'], host);
    }
    // Typed into the address bar.
    const opened = await send(engine.port, { method: 'GET', path: '/info', headers: { 'Sec-Fetch-Site': 'none' } });
    assert.equal(opened.status, 200, opened.text);
    assert.equal((await send(engine.port, { method: 'POST', path: '/networks/prune' })).status, 200);
  });

  it('accepts these headers on the unix socket, where web interfaces such as Portainer forward them', async () => {
    await using engine = await FakeEngine.start();
    const { status } = await engine.request('POST', '/networks/prune', undefined, {
      Origin: 'https://portainer.example',
      Host: 'portainer.example',
    });
    assert.equal(status, 200);
  });
});
