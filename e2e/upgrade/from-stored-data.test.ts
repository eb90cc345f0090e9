/**
 * This version opens the data root and the backup that each release has recorded, and answers as that release did.
 * The long form does so a year from now, when the node's certificate has expired.
 */
import assert from 'node:assert/strict';
import { globSync, mkdtempDisposableSync, readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { isLong } from '../../packages/skein/src/base/testing.ts';
import { Cluster, eventually, skeinBinary } from '../support/cluster.ts';
import { type Release, releases } from '../support/releases.ts';
import * as checks from './stored/checks.ts';
import { assertSameObjects, ofHost, ofSwarm } from './stored/compare.ts';
import { Host, hostAddress, hostName } from './stored/host.ts';
import { type Answers, entries, labOf, unpack } from './stored/recording.ts';

const yearMs = 365 * 24 * 3_600_000;

/** containerd keeps the real date, and takes the leases of a daemon in the past for expired. So that one must not load images. */
function skeinAt(date: number): string[] {
  const [library = assert.fail('faketime is missing')] = globSync('/usr/lib/*/faketime/libfaketimeMT.so.1');
  const seconds = Math.round((date - Date.now()) / 1000);
  const offset = `FAKETIME=${seconds < 0 ? '' : '+'}${seconds}`;
  return ['env', `LD_PRELOAD=${library}`, offset, 'FAKETIME_DONT_FAKE_MONOTONIC=1', 'NO_FAKE_STAT=1', skeinBinary];
}

/** Creates an empty host without a daemon, and unpacks the recording beside it. */
async function prepare(stack: AsyncDisposableStack, release: Release, { atItsDate = false } = {}) {
  const directory = stack.use(mkdtempDisposableSync(join(tmpdir(), 'skein-recording-'))).path;
  unpack(release, directory);
  const answers = JSON.parse(readFileSync(join(directory, entries.answers), 'utf8')) as Answers;
  const date = atItsDate ? Date.parse(answers.date) : isLong && Date.now() + yearMs;
  const skein = date ? skeinAt(date) : [skeinBinary];
  const cluster = stack.use(await Cluster.start(labOf(release), 1, { skein, daemons: false }));
  return { host: new Host(cluster, skeinBinary, release, directory), answers };
}

async function startOnDataRoot(host: Host): Promise<void> {
  await host.shell(`cp -aT ${host.at('dataRoot')} ${host.dataRoot}`);
  // From 0.5.0 on, a data root notes its directories, and these are copies.
  if (host.isSince('0.5.0')) await host.shell(`touch ${host.dataRoot}/use-this-copy`);
  await host.cluster.lab.startDaemon(hostName);
}

/** The checks have to see what the conversion has made of the data. */
const untilConverted = ({ cluster }: Host) =>
  eventually('the store converts itself', () =>
    readFileSync(cluster.lab.host(hostName).paths.log, 'utf8').includes('the store has its new format'),
  );

for (const release of releases) {
  test(`the data root of ${release} opens after a reboot`, { concurrency: true }, async (context) => {
    await using stack = new AsyncDisposableStack();
    const { host, answers } = await prepare(stack, release);
    await startOnDataRoot(host);
    await host.running('echo');
    await untilConverted(host);

    await context.test('all objects are the same', async () => {
      for (const table of [ofSwarm, ofHost]) await assertSameObjects(host, answers, table);
    });
    await context.test('containers and tasks start with their files and logs', async () => {
      await host.shell('docker start stopped');
      for (const name of Object.keys(answers.files)) await checks.assertFiles(host, answers, name);
      await checks.assertLogs(host, answers);
    });
    const from = (first: Release, name: string, check: () => Promise<void>) =>
      host.isSince(first) && context.test(name, check);
    await Promise.all([
      context.test('their ports and names work', () => checks.assertPortsAndNames(host)),
      context.test('the volume of a service has an identity', () => checks.assertVolumeHasIdentity(host)),
      context.test('a login goes only to its own registry', () => checks.assertLogins(host)),
      context.test('the stack keeps its data through deployments', () => checks.assertDeploys(host, answers, 'shop')),
      from('0.4.0', 'so does the stack of a team', () => checks.assertDeploys(host, answers, 'team')),
      from('0.4.0', 'a key works, and can be revoked for good', () => checks.assertKeys(host)),
      from('0.5.0', 'the proxy shows the certificate', () => checks.assertCertificate(host, answers)),
    ]);
    if (release !== 'preview') return;
    await context.test('the conversion keeps the originals, and leaves no secret readable', () =>
      checks.assertConverted(host, answers, host.at('dataRoot')),
    );
    await context.test('an image is saved, and is the base of a build', () => checks.assertImageIsWhole(host));
  });

  test(`the backup of ${release} is restored on an empty host`, async (context) => {
    await using stack = new AsyncDisposableStack();
    const { host, answers } = await prepare(stack, release);
    const { lab } = host.cluster;
    await lab.startDaemon(hostName);
    await host.shell(`docker load -i ${host.at('image')}`);
    // As in docs/operations/managers.md.
    await lab.stopDaemon(hostName, 'SIGTERM');
    await host.shell(`rm -rf ${host.dataRoot}/swarm; tar -xf ${host.at('backup')} -C ${host.dataRoot}`);
    await lab.startDaemon(hostName);
    if (answers.unlockKey) await host.shell(`echo ${answers.unlockKey} | docker swarm unlock`);
    await host.shell(`docker swarm init --force-new-cluster --advertise-addr ${hostAddress}`);
    await untilConverted(host);

    await context.test('all objects are the same', () => assertSameObjects(host, answers, ofSwarm));
    await context.test('a task starts with its secret and its config', () => checks.assertFiles(host, answers, 'echo'));
    await context.test('a task waits for its data', () => checks.assertWaitsForVolume(host));
    if (host.isSince('0.5.0'))
      await context.test('the proxy shows the certificate', () => checks.assertCertificate(host, answers));
    // The doctor would report their volumes and images, which no backup has.
    await host.shell('docker service ls --quiet --filter label=com.docker.stack.namespace | xargs docker service rm');
  });
}

// Its entries last for a week, so the daemon has to run at the date of the recording.
for (const release of releases.slice(releases.indexOf('0.5.0')))
  test(`the timeline of ${release} keeps its entries, and gets new ones`, async () => {
    await using stack = new AsyncDisposableStack();
    const { host, answers } = await prepare(stack, release, { atItsDate: true });
    host.cluster.skipFinalChecks();
    await startOnDataRoot(host);
    await checks.assertTimeline(host, answers);
  });
