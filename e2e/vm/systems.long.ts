/** The story with the Debian package on systems unlike this machine's: a newer one, and one with another processor. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { playStory } from '../quick/story.ts';
import * as checks from '../quick/story-checks.ts';
import { buildPackage } from '../support/package.ts';
import { importArguments, writeUbuntuRootfs } from '../support/ubuntu.ts';
import { Ethernet } from './ethernet.ts';
import type { Server } from './servers.ts';
import { unpackSystem } from './system.ts';

type Host = Pick<Server, 'name' | 'run' | 'give'>;
const quote = (words: readonly string[]): string => words.map((word) => `'${word.replaceAll("'", "'\\''")}'`).join(' ');

/** The other packages are only unpacked, so dpkg does not know them. */
const start = (number: number): string => `set -e
ip address add 172.31.1.${5 + number}/24 dev eth0
dpkg --force-depends --install /tmp/share/skein.deb >/tmp/dpkg.log 2>&1 || { cat /tmp/dpkg.log; exit 1; }
containerd --version >/dev/null
/usr/lib/skein/bin/skeind >/tmp/share/skeind.log 2>&1 &
until grep -qs 'skeind is ready' /tmp/share/skeind.log; do kill -0 $!; sleep 1; done
skein ${quote(importArguments('/tmp/share/ubuntu.tar'))} >/dev/null
echo $(uname -m -r) $(getconf GNU_LIBC_VERSION) $(containerd --version | cut -d ' ' -f 1,3) $(runc --version | head -n 1)`;
const serveOutside = `set -e
ip address add 203.0.113.10/32 dev lo
mkdir /tmp/www; echo hello >/tmp/www/index.html
busybox httpd -p 203.0.113.10:80 -h /tmp/www >/dev/null 2>&1`;
/** Copies make system calls by their numbers. */
const copy = (container: string): string =>
  `echo copied >/tmp/file && skein cp /tmp/file ${container}:/tmp/ >/dev/null 2>&1 && skein exec ${container} cat /tmp/file`;

async function play(context: TestContext, folder: string, root: string, deb: string, hosts: readonly [Host, Host]) {
  const [one, two] = hosts;
  const image = join(folder, 'ubuntu.tar');
  await writeUbuntuRootfs(image, join(root, 'bin/busybox'));
  for (const host of hosts) {
    host.give(deb, 'skein.deb');
    host.give(image, 'ubuntu.tar');
  }
  // Diagnostics would appear only at the end.
  const log = (line: string): void => console.log(`${Math.round(process.uptime())} s: ${line.trim()}`);
  try {
    for (const versions of await Promise.all(hosts.map((host, number) => host.run(start(number))))) log(versions);
    await two.run(serveOutside);
    await one.run('ip route add default via 172.31.1.6');
    const run = async (name: string, words: readonly string[]) => {
      // An emulated machine may pause for longer than the usual heartbeats allow.
      const patience = words.includes('init') ? ' --dispatcher-heartbeat 60s' : '';
      const script = `${quote(words)}${patience} 2>/tmp/errors || { cat /tmp/errors; exit 1; }`;
      return { stdout: await (name === one.name ? one : two).run(script), stderr: '', exitCode: 0 };
    };
    const story = await playStory({ run }, 'skein', ({ words }) => log(words.slice(0, 5).join(' ')));
    for (const [name, check] of Object.entries(checks)) await context.test(name, () => check(story));
    assert.equal(story.find('node1', 'wget').stdout, 'hello\n');
    assert.equal(await one.run(copy(story.containers.node1)), 'copied\n');
    const information = await one.run('skein info');
    assert.match(information, /Fast Path: (tcx|clsact)$/m);
    assert.doesNotMatch(information, /BPF_/);
  } catch (error) {
    const logs = 'tail -n 40 /tmp/share/skeind.log $(find /run/skein /var/lib/skein -name containerd.log)';
    for (const host of hosts) log(await host.run(logs).catch(String));
    throw error;
  }
}

test("the story plays with Debian unstable's containerd, runc and libnftables", async (context) => {
  const root = unpackSystem('unstable');
  await using ethernet = new Ethernet();
  const hosts = await Promise.all([ethernet.bootContainer('node1', root), ethernet.bootContainer('node2', root)]);
  await play(context, ethernet.folder, root, buildPackage(), hosts);
});

test('the story plays with the arm64 package, on two emulated machines with Debian 13', async (context) => {
  const [root, deb] = [unpackSystem('trixie/arm64'), buildPackage('arm64')];
  await using ethernet = new Ethernet();
  await play(
    context,
    ethernet.folder,
    root,
    deb,
    await Promise.all([ethernet.bootArm64(root), ethernet.bootArm64(root)]),
  );
});
