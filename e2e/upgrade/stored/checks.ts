/** These functions check a host that has opened a recording. */
import assert from 'node:assert/strict';
import { copyFileSync, existsSync, mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { defaultProxyImage } from '../../../packages/skein/src/base/containers/proxy-image.ts';
import type { Task, Timeline } from '../../../packages/skein/src/base/engine-api/index.ts';
import { eventually } from '../../support/cluster.ts';
import { spyOnLogins } from '../../support/login-spy.ts';
import { SshKeys } from '../../support/ssh-keys.ts';
import { patienceMs } from '../../support/upgrade.ts';
import { type Host, hostAddress, hostName } from './host.ts';
import type { Answers } from './recording.ts';

export async function assertFiles(host: Host, { files }: Answers, name: string): Promise<void> {
  const recorded = { ...(files[name] ?? assert.fail(`the recording has no files of ${name}`)) };
  const anonymous = recorded['/anonymous/file'];
  // Before 0.3.0, each task got new anonymous volumes. The data stays with the old task's container.
  if (name === 'shop_db' && !host.isSince('0.3.0')) {
    const kept = await host.shell(`cat ${host.dataRoot}/volumes/*/_data/file`);
    assert.ok(anonymous && kept.includes(anonymous), `no volume has ${anonymous}: ${kept}`);
    delete recorded['/anonymous/file'];
  }
  assert.deepEqual(await host.read(name, Object.keys(recorded)), recorded);
}

export async function assertLogs(host: Host, { logs }: Answers): Promise<void> {
  for (const [name, log] of Object.entries(logs)) {
    // The program prints one line at each start.
    const now = await eventually(`${name} has logged its start`, async () => {
      const lines = (await host.logs(name)).split('\n');
      return lines.length > 1 && lines;
    });
    assert.equal(now[0], log);
  }
}

export async function assertPortsAndNames(host: Host): Promise<void> {
  for (const [offset, name] of ['echo', 'bridged', 'attached', 'stopped'].entries()) {
    const ask = () => host.cluster.mustAsync('outside', `timeout 5 busybox nc ${hostAddress} ${7000 + offset}`);
    await eventually(`the port of ${name} answers`, async () => (await ask()) === `${name}\n`, patienceMs);
  }
  for (const [from, name, target, network] of [
    ['attached', 'tasks.echo', 'echo', 'net'],
    ['echo', 'alias', 'attached', 'net'],
    ['stopped', 'bridged', 'bridged', 'user'],
  ] as const) {
    const address = (await host.running(target)).NetworkSettings.Networks[network]?.IPAddress;
    const lookUp = `nsenter -t ${(await host.running(from)).State.Pid} -n busybox nslookup -type=a ${name}. 127.0.0.11`;
    const found = await eventually(`${from} finds ${name} at ${address}`, async () => {
      const addresses = (await host.shell(lookUp)).match(/(?<=^Address: ).*/gm);
      return addresses?.some((each) => each === address) && addresses;
    });
    assert.deepEqual(found, [address], `${name} has no address from before the reboot`);
  }
}

/** The preview kept images only unpacked, so this version has to pack their layers again. */
export async function assertImageIsWhole(host: Host): Promise<void> {
  await host.shell(`docker save app >../saved.tar; docker save app | cmp - ../saved.tar
    printf 'FROM app\\nENV BUILT=yes' | DOCKER_BUILDKIT=0 docker build -t built -
    docker run -d --name built built built`);
  assert.deepEqual(readdirSync(`${await host.rootOf('built')}/layers`), ['changed']);
  assert.deepEqual(await host.read('built', ['/layers/changed']), { '/layers/changed': 'new' });
}

/** @param original the data root of the preview, whose store was not encrypted. */
export async function assertConverted(host: Host, { files }: Answers, original: string): Promise<void> {
  const secret = files.echo?.['/run/secrets/word'];
  const readable = (root: string) => host.shell(`grep -rlF ${secret} ${root} || test $? = 1`);
  assert.match(await readable(original), /store\.db/);
  assert.equal(await readable(host.dataRoot), '');
  assert.ok(existsSync(join(host.dataRoot, 'swarm/manager/store.db.backup')));
  const record = `local/containers/${(await host.running('bridged')).Id}.json`;
  assert.equal(
    readFileSync(join(host.dataRoot, 'migration-backups/format-1', record), 'utf8'),
    readFileSync(join(original, record), 'utf8'),
  );
}

export async function assertVolumeHasIdentity(host: Host): Promise<void> {
  const record = join(host.dataRoot, 'volumes/shop_rows/volume.json');
  await eventually(`${record} has it`, () => JSON.parse(readFileSync(record, 'utf8')).Identity?.generation > 0);
}

export async function assertWaitsForVolume(host: Host): Promise<void> {
  let errors: string[] = [];
  await eventually(
    () => `shop_db waits for its volume: ${errors.join('; ')}`,
    async () => {
      const tasks = await host.get<Task[]>('/tasks?filters={"service":["shop_db"]}');
      errors = tasks.filter(({ Status }) => Status?.State === 'pending').map(({ Status }) => Status?.Err ?? '');
      return errors.some((error) => /^volume .* missing/.test(error));
    },
  );
}

export async function assertDeploys(host: Host, answers: Answers, stack: 'shop' | 'team'): Promise<void> {
  const name = `${stack}_db`;
  const { Id } = await host.running(name);
  // Earlier builds and specs differ from today's.
  if (host.isSince('0.3.0')) {
    const output = await host.deploy(stack, 1);
    assert.equal((await host.running(name)).Id, Id, `an unchanged deployment has restarted the task:\n${output}`);
  }
  await host.deploy(stack, 2);
  assert.partialDeepStrictEqual((await host.running(name)).Config.Env, ['ROUND=2']);
  await assertFiles(host, answers, name);
}

export async function assertLogins(host: Host): Promise<void> {
  await using spy = await spyOnLogins(host.cluster, hostName);
  await host.cluster.mustAsync(hostName, 'docker service scale -d private=1');
  assert.equal(await spy.gotLogin('private'), true);
  if (!host.isSince('0.5.0')) {
    // A rollback takes the stored spec as it is, with the login of another registry.
    await host.cluster.mustAsync(hostName, 'docker service rollback -d moved');
    assert.equal(await spy.gotLogin('moved'), false);
    assert.match(
      await host.shell('docker service ps --no-trunc moved'),
      /login is for 127.0.0.1:5000, and was not sent/,
    );
  }
  await host.shell('docker service rm private moved');
}

export async function assertKeys(host: Host): Promise<void> {
  using keys = new SshKeys(host.cluster, []);
  mkdirSync(dirname(keys.fileOn(hostName)));
  const ask = (entry: 'keys' | 'earlierKeys', name: string, path = '/services'): Promise<string> => {
    copyFileSync(host.at(entry), keys.fileOn(hostName));
    return keys.open(hostName, host.forcedCommand(entry, name), path).ended;
  };
  assert.match(await ask('keys', 'second'), /^HTTP\/1.1 200 /);
  assert.match(await ask('keys', 'second', '/swarm/unlockkey'), /^HTTP\/1.1 403 /);
  const listed = await keys.cluster('grants --format {{.Name}}/{{.Role}}/{{.Stacks}}/{{.Networks}}');
  assert.equal(listed, '0 ci/deploy/team/net\nsecond/read//\n');
  assert.match(await keys.cluster('revoke second'), /^0 /);
  // A host that the command has not reached still has a line for the key, under either name.
  assert.match(await ask('keys', 'second'), /the access of second was revoked/);
  assert.match(await ask('earlierKeys', 'first'), /the access of first was revoked/);
}

export async function assertTimeline(host: Host, { api }: Answers): Promise<void> {
  const { Entries } = api['/skein/timeline'] as Timeline;
  await eventually('the manager leads', () => host.shell('docker node ls'));
  await host.shell('docker service rm site');
  const now = await host.get<Timeline>('/skein/timeline');
  assert.deepEqual(now.Entries.slice(0, Entries.length), Entries);
  assert.partialDeepStrictEqual(now.Entries.slice(Entries.length), [{ Kind: 'service-removed', Services: ['site'] }]);
  assert.deepEqual(now.Warnings, []);
}

/** No authority runs, so the certificate can only be the stored one. */
export async function assertCertificate(host: Host, { certificate }: Answers): Promise<void> {
  // The proxy starts only if it has got today's image.
  await host.loadProxy(defaultProxyImage.tag);
  await host.cluster.mustAsync(hostName, 'docker service update -d --constraint-rm node.labels.proxy==yes skein-https');
  assert.equal(await host.certificate(), certificate);
}
