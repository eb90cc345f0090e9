/** The directory of `npm run package`, with small stand-ins for the packages. gpg signs it, and the command and apt verify it. */
import assert from 'node:assert/strict';
import { execFile, execFileSync } from 'node:child_process';
import { once } from 'node:events';
import {
  appendFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Writable } from 'node:stream';
import { after, test } from 'node:test';
import { promisify } from 'node:util';
import * as fc from 'fast-check';
import { type Origin, updateAdvice } from '../../packages/skein/src/cli/commands/cluster/origin.ts';
import { defaultSource, loadPackages, originAdvice } from '../../packages/skein/src/cli/commands/cluster/packages.ts';
import { isSignedBy } from '../../packages/skein/src/cli/commands/cluster/signature.ts';
import { removeIndexes, writeIndexes } from '../../packaging/indexes.ts';
import { Signer } from '../../packaging/signing.ts';
import { makeSigningKey } from '../support/signing-key.ts';

const folder = mkdtempSync(join(tmpdir(), 'skein-signed-'));
const [signer, stranger] = [new Signer(makeSigningKey()), new Signer(makeSigningKey())];
// Like GitHub, it answers with a redirection first.
const server = createServer(({ url = '' }, response) => {
  const path = join(folder, url.replace('/files', ''));
  if (!url.startsWith('/files/')) response.writeHead(302, { location: `/files${url}` }).end();
  else response.writeHead(existsSync(path) ? 200 : 404).end(existsSync(path) ? readFileSync(path) : '');
}).listen(0, '127.0.0.1');
await once(server, 'listening');
after(() => {
  for (const each of [signer, stranger]) each[Symbol.dispose]();
  server.close();
  rmSync(folder, { recursive: true });
});

const deb = 'skein_0.5.0_all.deb';

function publish(by: Signer | undefined) {
  const directory = mkdtempSync(join(folder, 'release-'));
  const tree = mkdtempSync(join(folder, 'tree-'));
  mkdirSync(join(tree, 'DEBIAN'), { mode: 0o755 });
  const fields = 'Package: skein\nVersion: 0.5.0\nArchitecture: all\nMaintainer: m\nDescription: d\n';
  writeFileSync(join(tree, 'DEBIAN/control'), fields);
  execFileSync('dpkg-deb', ['-Zzstd', '--build', tree, join(directory, deb)]);
  writeIndexes(directory, [deb], '', by);
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}${directory.slice(folder.length)}`;
  return { directory, url };
}

/** @returns what the command prints while it loads the package. */
async function load(origin: Origin, source?: string, directory = folder): Promise<string> {
  let printed = '';
  const out = new Writable({
    write(chunk, _, done) {
      printed += chunk;
      done();
    },
  });
  const loader = { out, environment: {}, signal: new AbortController().signal, origin };
  const packages = await loadPackages([source ?? defaultSource({ err: out }, directory, origin)], ['all'], loader);
  assert.equal(packages.get('all')?.version, '0.5.0');
  return printed;
}

test("gpg's signatures are accepted, but not for another text or key", async () => {
  await fc.assert(
    fc.property(fc.string(), fc.constantFrom('SHA256', 'SHA384', 'SHA512'), (text, hash) => {
      const signature = signer.detachedSignature(text, hash);
      assert.ok(isSignedBy(signer.key, Buffer.from(text), signature));
      assert.ok(!isSignedBy(signer.key, Buffer.from(`${text}\n`), signature));
      assert.ok(!isSignedBy(stranger.key, Buffer.from(text), signature));
    }),
    { numRuns: 20 },
  );
});

test('no damaged signature fits another text, or throws', async () => {
  const signature = signer.detachedSignature('text');
  for (let length = 0; length < signature.length; length++)
    assert.ok(!isSignedBy(signer.key, Buffer.from('text'), signature.subarray(0, length)));
  const fails = (at: number, value: number): boolean =>
    !isSignedBy(signer.key, Buffer.from('other'), Buffer.from(signature).fill(value, at, at + 1));
  await fc.assert(fc.property(fc.nat(signature.length - 1), fc.nat(255), fails), { numRuns: 1000 });
});

test('a key that the command could not verify is refused', () => {
  assert.throws(() => new Signer('nonsense'), /cannot sign with SKEIN_SIGNING_KEY.*releasing\.md/s);
  const otherCurve = makeSigningKey((script) => script.replace('ed25519', 'nistp256'));
  assert.throws(() => new Signer(otherCurve), /no secret key of the type Ed25519/);
});

for (const kind of ['url', 'directory'] as const)
  test(`the command takes only a signed package from the ${kind} that it came from`, async () => {
    const release = publish(signer);
    const origin = { place: release[kind], key: signer.key };
    assert.match(await load(origin, origin.place), /matches its signed checksum/);

    renameSync(join(release.directory, deb), join(release.directory, 'away'));
    await assert.rejects(load(origin, origin.place), /installed from there.*--package/s);
    renameSync(join(release.directory, 'away'), join(release.directory, deb));
    appendFileSync(join(release.directory, deb), '\n');
    await assert.rejects(load(origin, origin.place), /does not match SHA256SUMS\. Nothing was installed/);
    writeIndexes(release.directory, [deb]);
    await assert.rejects(load(origin, origin.place), /not a signature of SHA256SUMS.*Nothing was installed/);
    writeIndexes(release.directory, [deb], '', stranger);
    await assert.rejects(load(origin, origin.place), /not a signature of SHA256SUMS.*Nothing was installed/);
    removeIndexes(release.directory);
    writeIndexes(release.directory, [deb]);
    await assert.rejects(load(origin, `${origin.place}/`), /SHA256SUMS\.sig.*needs that signature/s);
  });

test('a directory that the user names may lack the signature, but not have a wrong one', async () => {
  const origin = { place: publish(signer).url, key: signer.key };
  assert.match(await load(origin, publish(undefined).url), /whose signature was not checked/);
  await assert.rejects(load(origin, publish(stranger).url), /not a signature/);
});

test('a package in the current directory comes before the origin, with a warning', async () => {
  const origin = { place: publish(signer).url, key: signer.key };
  const { directory } = publish(undefined);
  assert.match(await load(origin, undefined, directory), /^Warning: .*--package http/);
  assert.match(originAdvice([directory], origin), /^That is the version in .*newest release, give --package http/);
  assert.equal(originAdvice([origin.place], origin), '');
});

test('a local package is verified with the checksums beside it, or called unverified', async () => {
  const origin = { place: publish(signer).url, key: signer.key };
  const { directory, url } = publish(signer);
  const sources = [directory, join(directory, deb)];
  for (const source of sources) assert.match(await load(origin, source), /matches its signed checksum/);
  assert.match(await load(origin, `${url}/${deb}`), /is not verified/);
  writeFileSync(join(directory, 'SHA256SUMS'), `${'0'.repeat(64)}  ${deb}\n`);
  for (const source of sources) await assert.rejects(load(origin, source), /not a signature.*Copy the/s);
  rmSync(join(directory, 'SHA256SUMS.sig'));
  for (const source of sources) await assert.rejects(load(origin, source), /does not match SHA256SUMS.*Copy the/s);
  rmSync(join(directory, 'SHA256SUMS'));
  for (const source of sources) assert.match(await load(origin, source), /is not verified/);
});

test('only a later release asks for a new command', () => {
  const origin = { place: 'https://example.com/skein', key: undefined };
  assert.match(updateAdvice('0.5.0+9.abc', origin, '0.5.0-dev+1.def'), /install it again from https:/);
  assert.equal(updateAdvice('0.5.0~dev+9.abc', origin, '0.5.0-dev+1.def'), '');
  assert.equal(updateAdvice('0.5.0+9.abc', origin, '0.6.0+1.def'), '');
});

test('apt takes the package from the repository, but not with another key', async () => {
  const { url, directory } = publish(signer);
  const download = (keyring: string) => {
    const cwd = mkdtempSync(join(folder, 'apt-'));
    writeFileSync(join(cwd, 'list'), `deb [signed-by=${keyring}] ${url} /\n`);
    const options = `-o Dir=${cwd} -o Dir::State=. -o Dir::Cache=. -o Dir::State::Status=/dev/null -o APT::Sandbox::User=root \\
      -o Dir::Etc::SourceList=${cwd}/list -o Acquire::http::Proxy::127.0.0.1=DIRECT -qq`;
    const script = `mkdir -p lists/partial; apt-get ${options} update; apt-get ${options} download skein; ls *.deb`;
    return promisify(execFile)('sh', ['-ec', script], { cwd });
  };
  assert.equal((await download(join(directory, 'skein.gpg'))).stdout, `${deb}\n`);
  await assert.rejects(download(join(publish(stranger).directory, 'skein.gpg')), /is not signed/);
});
