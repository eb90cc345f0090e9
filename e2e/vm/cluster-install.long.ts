/** From a web server with the directory of `npm run package` to a cluster, as a user without root, Node or git on a minimal Debian. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { test } from 'node:test';
import { shellWord } from '../../packages/skein/src/base/text/shell-word.ts';
import { writeIndexes } from '../../packaging/indexes.ts';
import { Signer } from '../../packaging/signing.ts';
import { commandsOf } from '../support/guide.ts';
import { makeSigningKey } from '../support/signing-key.ts';
import { Ethernet } from './ethernet.ts';
import { bootEmptyServers, giveAccess, laterPackage } from './rented.ts';
import { unpackSystem } from './system.ts';

const root = resolve(import.meta.dirname, '../..');
const url = 'http://localhost:8000';
const commandMs = 900_000;
const withUrl = (command: string): string => command.replace(/\bURL\b/g, url);

/** @returns the directory. */
function publish(folder: string, key: string): string {
  const directory = mkdtempSync(join(folder, 'release-'));
  const env = { ...process.env, SKEIN_PACKAGE_DIRECTORY: directory, SKEIN_PACKAGE_URL: url, SKEIN_SIGNING_KEY: key };
  execFileSync(process.execPath, ['--conditions=source', 'packaging/build.ts', 'amd64', 'linux-x64'], {
    cwd: root,
    env,
  });
  return directory;
}

/** @returns a directory with only a later package. */
function publishLater(folder: string, first: string, key: string): string {
  const cwd = mkdtempSync(join(folder, 'later-'));
  const file = 'skein_2_amd64.deb';
  const script = laterPackage(file, 'next').replace('/tmp/share/skein.deb', `${first}/*.deb`);
  execFileSync('sh', ['-c', script], {
    cwd,
    env: { ...process.env, PATH: `${root}/packages/skein/bin:/usr/bin:/bin` },
  });
  using signer = new Signer(key);
  writeIndexes(cwd, [file], url, signer);
  return cwd;
}

const newUser = `set -e
for program in node npm git sudo gpg; do if command -v $program; then exit 1; fi; done
if ls /usr/lib/*/libatomic*; then exit 1; fi
echo ann:x:1000:1000::/home/ann:/bin/sh >>/etc/passwd
mkdir -p /home/ann && mv .ssh /home/ann && chown -R 1000 /home/ann
busybox httpd -p 127.0.0.1:8000 -h /tmp/share >/dev/null 2>&1`;

test('the install script and `cluster create` make a cluster, which takes only signed packages', async (context) => {
  await using ethernet = new Ethernet();
  const key = makeSigningKey();
  const first = publish(ethernet.folder, key);
  const servers = await bootEmptyServers(ethernet, 5);
  const laptop = await ethernet.bootContainer('laptop', unpackSystem('bookworm', 'laptop'));
  await giveAccess(laptop, servers);
  await laptop.run(newUser);
  const serve = (directory: string): void => {
    for (const file of readdirSync(directory)) laptop.give(join(directory, file), file);
  };
  const type = (line: string): Promise<string> =>
    laptop.run(
      `cd /home/ann; HOME=$PWD PATH=$PWD/.local/bin:$PATH setpriv --reuid 1000 --regid 1000 --clear-groups sh -c ${shellWord(line)}`,
      commandMs,
    );
  const versions = async (): Promise<string[]> =>
    (await type('skein node ls --format {{.EngineVersion}}')).trim().split('\n');
  const [install = ''] = commandsOf('docs/start/installation.md#on-your-machine', 1).map(withUrl);
  const [create = ''] = commandsOf('README.md#install-a-cluster', 4);
  serve(first);

  await context.test('a wrong package or signature installs nothing', async () => {
    assert.match(await type(install), /Installed Skein version/);
    await laptop.run('cd /tmp/share; echo >>$(ls *.deb)');
    await assert.rejects(type(create), /does not match SHA256SUMS/);
    await laptop.run('cd /tmp/share; sha256sum *.deb >SHA256SUMS');
    await assert.rejects(type(create), /is not a signature of SHA256SUMS/);
    for (const server of servers) await server.run('! test -e /usr/lib/skein && ! test -e /var/cache/skein');
    await type('rm -r .local');
    serve(first);
  });

  await context.test('two commands make a cluster', async () => {
    const start = performance.now();
    const output = (await type(install)) + (await type(create));
    context.diagnostic(`${output}${Math.round((performance.now() - start) / 1000)} s`);
    assert.match(output, /matches its signed checksum.*The cluster has 3 nodes and 3 managers/s);
    assert.doesNotMatch(output, /error|\r/i);
    const etcd = await servers[0]?.run('systemctl show --property ActiveState,UnitFileState etcd');
    assert.equal(etcd, 'ActiveState=inactive\nUnitFileState=disabled\n');
  });

  await context.test('apt installs the package from the repository', async () => {
    const server = servers[4] ?? assert.fail();
    for (const file of readdirSync(first)) server.give(join(first, file), `www-${file}`);
    await server.run(`mkdir /www; cd /tmp/share; for file in www-*; do mv $file /www/\${file#www-}; done
busybox httpd -p 127.0.0.1:8000 -h /www >/dev/null 2>&1`);
    const commands = commandsOf('docs/start/installation.md#with-apt', 3).map(withUrl);
    await server.run(`set -e\numask 027\nexport DEBIAN_FRONTEND=noninteractive\n${commands.join('\n')}`, commandMs);
    assert.match(await server.run('skein info'), /Swarm: inactive/);
  });

  await context.test(
    "after a later release, `add` takes the managers' version, and `upgrade` the new one",
    async () => {
      const [version] = await versions();
      serve(publishLater(ethernet.folder, first, key));
      await servers[0]?.run('truncate --size 1M /var/cache/skein/*.deb');
      await servers[1]?.run('printf damage | dd of=$(ls /var/cache/skein/*.deb) bs=1M seek=20 conv=notrunc');
      const added = await type('skein cluster add ssh://root@node4');
      assert.match(added, /install Skein \S+ from node3:/);
      assert.deepEqual(await versions(), Array(4).fill(version));
      await servers[3]?.run('apt-mark hold skein');
      await assert.rejects(type('skein cluster upgrade'), /node4 has its package on hold.*Nothing was changed/s);
      await servers[3]?.run('apt-mark unhold skein');
      assert.match(await type('skein cluster upgrade'), /matches its signed checksum.*All hosts run Skein \S+next/s);
      assert.deepEqual(await versions(), Array(4).fill(`${version}.next`));
    },
  );
});
