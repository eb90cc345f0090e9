/** A node's proxy, with a Caddy that refuses each snippet with the word `bad`. */
import assert from 'node:assert/strict';
import { globSync, mkdtempDisposableSync, readdirSync, readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { silentLogger, systemClock } from '../../base/index.ts';
import { ProxyConfigSchema } from '../../base/swarmkit/gen/dispatcher_pb.js';
import { eventually } from '../../base/testing.ts';
import { mountPoint } from './caddyfile.ts';
import { ProxyFiles } from './files.ts';
import { NodeProxy } from './node-proxy.ts';

async function startProxy() {
  const parts = new DisposableStack();
  const { path } = parts.use(mkdtempDisposableSync(join(tmpdir(), 'skein-proxy-')));
  const read = (file: string): string => readFileSync(join(path, file), 'utf8');
  const caddy = { loaded: [] as string[], outages: 0 };
  const run = async (_id: string, verb: string, file: string): Promise<string> => {
    const text = read(file).replaceAll(new RegExp(`import ${mountPoint}/(.*)`, 'g'), (_, name) => read(name));
    if (text.includes('bad')) return 'unrecognized directive: bad';
    if (verb === 'reload' && caddy.outages-- > 0) return 'connection refused';
    if (verb === 'reload') caddy.loaded.push(text);
    return '';
  };
  const proxy = parts.use(
    new NodeProxy({
      files: new ProxyFiles(path),
      run,
      gate: { around: (_id, reload) => reload(), afterReload: async () => {} },
      clock: systemClock,
      logger: silentLogger(),
    }),
  );
  let version = 0;
  type Change = { snippets?: Record<string, string>; certificates?: Record<string, string>; path?: string };
  const send = ({ path = '', ...change }: Change): void => {
    const routes = ['a', 'b'].map((id, index) => ({
      name: `${id}.example`,
      path,
      serviceId: id,
      address: `10.0.0.${index}`,
      port: 80,
    }));
    proxy.receive(create(ProxyConfigSchema, { version: String(++version), routes, ...change }));
  };
  const apply = async (change: Change): Promise<string> => {
    send(change);
    await eventually('the proxy is current', () => proxy.report().version === String(version) || undefined);
    return caddy.loaded.at(-1) ?? '';
  };
  send({});
  caddy.outages = 2;
  await proxy.start('container', () => true, new AbortController().signal);
  assert.equal(caddy.loaded.length, 1);
  /** @returns the routes that the loaded configuration finds. */
  const routes = (): string[] => {
    const [tree = ''] = readdirSync(join(path, /routes\/\w+\.pointer/.exec(caddy.loaded.at(-1) ?? '')?.[0] ?? ''));
    return globSync('**/=*', { cwd: join(path, 'routes', tree) }).sort();
  };
  return Object.assign(parts, { routes, proxy, caddy, apply, read, path });
}

test('a certificate changes without a reload, and leaves with the last container', async () => {
  using node = await startProxy();
  for (const pem of ['first', 'second']) {
    await node.apply({ certificates: { 'a.example': pem } });
    assert.equal(node.read('certificates/a.example'), pem);
  }
  assert.equal(node.caddy.loaded.length, 1);
  await node.proxy.release('container');
  assert.deepEqual(readdirSync(join(node.path, 'certificates')), []);
});

test('routes change without a reload, and former ones do not pile up', async () => {
  using node = await startProxy();
  for (let round = 0; round < 40; round++) await node.apply({ path: `/${round}` });
  assert.deepEqual(node.routes(), [
    ...['a.example/39/=a,10.0.0.0:80', 'a.example/=,'],
    ...['b.example/39/=b,10.0.0.1:80', 'b.example/=,'],
  ]);
  assert.deepEqual([node.caddy.loaded.length, readdirSync(join(node.path, 'routes')).length], [1, 34]);
});

test('a route that comes with a snippet is not served before the snippet is loaded', async () => {
  using node = await startProxy();
  const before = node.routes();
  node.caddy.outages = 1;
  const applied = node.apply({ path: '/admin', snippets: { a: 'password' } });
  await eventually('the reload has failed', () => node.proxy.report().error || undefined);
  assert.deepEqual(node.routes(), before);
  await applied;
  assert.ok(node.routes().includes('a.example/admin/=a,10.0.0.0:80'));
});

test('a refused snippet closes only its own routes, until it is corrected', async () => {
  using node = await startProxy();
  const loaded = await node.apply({ snippets: { a: 'bad', b: 'good' } });
  assert.match(loaded, /skein_service "a"\s.*\{\s+respond 503\s+\}\s.*skein_service "b"\s.*\{\s+good\s+reverse_proxy/);
  assert.deepEqual(node.proxy.report().refusedSnippets, { a: 'unrecognized directive: bad' });
  assert.match(
    await node.apply({ snippets: { a: 'better', b: 'good' } }),
    /skein_service "a"\s.*\{\s+better\s+reverse_proxy/,
  );
  assert.deepEqual(node.proxy.report().refusedSnippets, {});
});

test('a reload that fails blames no snippet, and is repeated', async () => {
  using node = await startProxy();
  node.caddy.outages = 1;
  assert.match(await node.apply({ snippets: { a: 'good' } }), /good/);
  assert.deepEqual(node.proxy.report().refusedSnippets, {});
});

test('a check loads nothing', async () => {
  using node = await startProxy();
  assert.deepEqual(
    [await node.proxy.check('good'), await node.proxy.check('bad')],
    ['', 'unrecognized directive: bad'],
  );
  assert.equal(node.caddy.loaded.length, 1);
});
