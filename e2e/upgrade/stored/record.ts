/**
 * Lets a release store its data in a lab, and writes its recording:
 *
 *     node --conditions=source e2e/upgrade/stored/record.ts RELEASE
 */
import assert from 'node:assert/strict';
import { mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Cluster } from '../../support/cluster.ts';
import { root } from '../../support/markdown.ts';
import { cutPower } from '../../support/power-cut.ts';
import { type Release, releaseBinary, releases } from '../../support/releases.ts';
import { commandOf } from '../../support/upgrade.ts';
import { createContents, orderCertificate } from './contents.ts';
import { Host, hostName } from './host.ts';
import { writeAppImage } from './image.ts';
import { type Answers, labOf, pack } from './recording.ts';

const containers = ['bridged', 'attached', 'stopped'];

const questions = (host: Host): string[] => [
  ...['/swarm', '/nodes', '/services', '/secrets', '/configs', '/networks', '/volumes'],
  ...['app', ...(host.isSince('0.2.0') ? ['shop-db'] : [])].map((name) => `/images/${name}/json`),
  ...containers.map((name) => `/containers/${name}/json`),
  ...(host.isSince('0.3.0') ? ['/skein/volumes'] : []),
  ...(host.isSince('0.5.0') ? ['/skein/grants', '/skein/https', '/skein/timeline'] : []),
];

/** The data root stays without autolock, so a recording has both forms of a manager's keys. @returns the unlock key. */
async function backUp(host: Host): Promise<string | undefined> {
  if (!host.isSince('0.1.0')) {
    // It had neither backups nor autolock, so this is Docker's way.
    await host.cluster.lab.stopDaemon(hostName, 'SIGTERM');
    await host.shell(`tar -cf ${host.at('backup')} -C ${host.dataRoot} swarm`);
    return undefined;
  }
  return await host.shell(`docker swarm update --autolock=true >&2
    docker swarm unlock-key --quiet
    ${host.skein} swarm backup ${host.at('backup')} >&2
    docker swarm update --autolock=false >&2`);
}

async function record(release: Release): Promise<void> {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-recording-'));
  await using cluster = await Cluster.start(labOf(release), 1, {
    skein: commandOf(release),
    managers: 1,
    image: false,
  });
  cluster.skipFinalChecks();
  const host = new Host(cluster, releaseBinary(release), release, directory.path);
  await writeAppImage(host.at('image'));
  const paths = await createContents(host);
  const certificate = host.isSince('0.5.0') ? await orderCertificate(host) : undefined;

  const files: Record<string, Record<string, string>> = {};
  for (const [name, own] of Object.entries(paths)) files[name] = await host.read(name, own);
  await host.shell('docker stop stopped');
  const logs: Record<string, string> = {};
  for (const name of containers) logs[name] = await host.logs(name);
  const api: Record<string, unknown> = {};
  for (const path of questions(host)) api[path] = await host.get(path);
  const unlockKey = await backUp(host);
  await cutPower(cluster, hostName);

  const answers: Answers = { date: new Date().toISOString(), api, files, logs, unlockKey, certificate };
  writeFileSync(host.at('answers'), JSON.stringify(answers, undefined, 1));
  await host.shell(`cp -a ${host.dataRoot} ${host.at('dataRoot')}`);
  // The stand-in for ssh is not packed.
  const telling = await host.shell(`grep -rlF --exclude=ssh ${root} .. || test $? = 1`);
  assert.equal(telling, '', 'these files have the path of this checkout');
  pack(release, directory.path);
}

const release = releases.find((each) => each === process.argv[2]);
await record(release ?? assert.fail(`name one of the releases in e2e/support/releases.ts: ${releases.join(', ')}`));
