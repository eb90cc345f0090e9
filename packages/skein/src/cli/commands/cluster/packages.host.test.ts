/** dpkg makes the packages, and gives the order of versions. */
import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { after, test } from 'node:test';
import * as fc from 'fast-check';
import { CommandError } from '../../../base/command-error.ts';
import { compareVersions, readPackage } from './deb.ts';
import { defaultSource, loadPackages } from './packages.ts';

const folder = mkdtempSync(join(tmpdir(), 'skein-packages-'));
after(() => rmSync(folder, { recursive: true }));

function build(directory: string, version: string, architecture: string, compression = 'zstd', name = 'skein'): string {
  const [tree, file] = [join(folder, 'tree'), join(folder, directory, `skein_${version}_${architecture}.deb`)];
  mkdirSync(join(tree, 'DEBIAN'), { recursive: true, mode: 0o755 });
  mkdirSync(join(folder, directory), { recursive: true });
  const fields = `Package: ${name}\nVersion: ${version}\nArchitecture: ${architecture}\nDepends: a, libc6 (>= 2.35)`;
  writeFileSync(join(tree, 'DEBIAN/control'), `${fields}\nMaintainer: m\nDescription: d\n`);
  execFileSync('dpkg-deb', [`-Z${compression}`, '--build', tree, file]);
  return file;
}

const unknown = { place: undefined, key: undefined };
const silent = { out: new PassThrough().resume(), err: new PassThrough().resume() };

async function load(sources: string[], ...architectures: string[]): Promise<string[]> {
  const loader = { ...silent, environment: {}, signal: new AbortController().signal, origin: unknown };
  const packages = await loadPackages(sources, architectures, loader);
  return [...packages.values()].map(({ architecture, version, glibc }) => `${architecture} ${version} ${glibc}`).sort();
}

test('versions compare as in dpkg', async () => {
  const part = fc.string({ unit: fc.constantFrom(...'0019a~+.'), maxLength: 4 });
  const version = fc
    .tuple(fc.constantFrom('', '', '1:'), part, fc.option(part))
    .map(([epoch, upstream, revision]) => `${epoch}1${upstream}${revision ? `-${revision}` : ''}`);
  const agrees = (a: string, b: string): boolean => {
    const relation = ['lt', 'eq', 'gt'][Math.sign(compareVersions(a, b)) + 1] ?? '';
    return spawnSync('dpkg', ['--compare-versions', a, relation, b]).status === 0;
  };
  await fc.assert(fc.property(version, version, agrees), { numRuns: 100 });
});

test('each architecture gets the newest package, and all get the same version', async () => {
  const old = build('dist', '0.3.0~dev+9', 'amd64', 'gzip');
  build('dist', '0.3.0+1', 'amd64');
  const arm = build('dist', '0.3.0+1', 'arm64', 'none');
  assert.deepEqual(await load([defaultSource(silent, folder, unknown)], 'amd64', 'arm64'), [
    'amd64 0.3.0+1 2.35',
    'arm64 0.3.0+1 2.35',
  ]);
  assert.deepEqual(await load([old, arm], 'amd64'), ['amd64 0.3.0~dev+9 2.35']);
  await assert.rejects(load([old, arm], 'amd64', 'arm64'), /all hosts need the same version/);
  await assert.rejects(load([old], 'arm64'), /found no package for arm64 .*npm run package/s);
  assert.throws(() => defaultSource(silent, join(folder, 'tree'), unknown), /found no skein_VERSION.*--package/s);
});

test('another package, or a damaged one, is refused', async () => {
  await assert.rejects(load([build('other', '1', 'amd64', 'zstd', 'vim')], 'amd64'), /it contains "vim"/);
  const bytes = readFileSync(build('other', '1', 'amd64'));
  // The last byte may be padding.
  for (let length = 0; length < bytes.length - 1; length++)
    await assert.rejects(readPackage('cut', bytes.subarray(0, length)), CommandError);
  const survives = async (at: number, value: number): Promise<void> => {
    const changed = Buffer.from(bytes).fill(value, at, at + 1);
    await readPackage('changed', changed).catch((error: unknown) => assert.ok(error instanceof CommandError));
  };
  await fc.assert(fc.property(fc.nat(bytes.length - 1), fc.nat(255), survives));
});

test("a URL names a package, or a release's directory with its checksums", async () => {
  const file = build('release', '0.3.0', 'arm64');
  execFileSync('sh', ['-c', 'sha256sum -- *.deb >SHA256SUMS'], { cwd: join(folder, 'release') });
  await using server = createServer(({ url = '' }, response) => {
    const path = join(folder, url);
    response.writeHead(existsSync(path) ? 200 : 404).end(existsSync(path) ? readFileSync(path) : '');
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const url = `http://127.0.0.1:${port}/release`;
  assert.deepEqual(await load([url], 'arm64'), ['arm64 0.3.0 2.35']);
  assert.deepEqual(await load([`${url}/skein_0.3.0_arm64.deb`], 'arm64'), ['arm64 0.3.0 2.35']);
  await assert.rejects(load([`${url}/absent`], 'arm64'), /absent\/SHA256SUMS: the server answered with status 404/);
  await assert.rejects(load([`http://127.0.0.2:${port}/release`], 'arm64'), /use https:/);
  await assert.rejects(load([url.replace('http:', 'https:')], 'arm64'), /check that this port serves HTTPS/);
  await assert.rejects(load([`${url}/skein-0.3.0-linux-x64.tar.gz`], 'arm64'), /is an archive, but the servers need/);
  for (const word of ['', '0.3.0']) await assert.rejects(load([word], 'arm64'), /names no file or directory.*URL/s);
  appendFileSync(file, 'x');
  await assert.rejects(load([url], 'arm64'), /does not match SHA256SUMS/);
});
