/** Every way to start a process confines it. The expected values are those of dockerd 28. */
import assert from 'node:assert/strict';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { Cluster, eventually } from '../support/cluster.ts';
import { onlyCauses } from '../support/health.ts';

const readOnly = ['/proc/bus', '/proc/fs', '/proc/irq', '/proc/sys', '/proc/sysrq-trigger'];
const masked = ['/proc/acpi', '/proc/kcore', '/proc/keys', '/proc/timer_list', '/sys/firmware'];
const newerMasks = ['/proc/interrupts', '/sys/devices/virtual/powercap'];
const defaultCapabilities = 0xa80425fbn;

/** The setting that it writes belongs to the container's own network namespace. */
const probe = [
  'grep -E " /(proc|sys)/" /proc/mounts | cut -d" " -f2',
  'grep -E "^(CapBnd|Seccomp):" /proc/self/status',
  '(echo 64 > /proc/sys/net/ipv4/ip_default_ttl) 2>/dev/null && echo writable || echo refused',
].join('; ');

function assertConfined(output: string, paths = [...readOnly, ...masked, ...newerMasks]): void {
  const expected = [...paths.filter(existsSync), 'Seccomp:\t2', 'refused'];
  const missing = expected.filter((line) => !output.split('\n').includes(line));
  assert.deepEqual(missing, [], output);
  const capabilities = BigInt(`0x${/^CapBnd:\t(\w+)$/m.exec(output)?.[1]}`);
  assert.equal(capabilities & ~defaultCapabilities, 0n, output);
}

test('containers are confined', async (context) => {
  await using cluster = await Cluster.start('confinement', 1);
  const docker = (words: string, ...more: string[]): string =>
    cluster.must('node1', ['docker', ...words.split(' '), ...more]).trim();
  const inspect = (name: string, field: string): string => docker(`inspect ${name} -f`, `{{json .${field}}}`);
  const look = (name: string): string => docker(`exec ${name} sh -c`, probe);

  await context.test('docker run', () => assertConfined(docker('run --rm ubuntu sh -c', probe)));

  await context.test('docker exec and health checks', async () => {
    docker('run -d --name plain --health-interval 1s --health-cmd', probe, 'ubuntu', 'sleep', 'infinity');
    assertConfined(look('plain'));
    const checked = (): string | undefined => JSON.parse(inspect('plain', 'State.Health.Log'))?.[0]?.Output;
    assertConfined(await eventually('a health check has run', checked));
    assert.deepEqual(JSON.parse(inspect('plain', 'HostConfig.ReadonlyPaths')), readOnly);
  });

  await context.test('steps of docker build', () => {
    // buildah has its own list of masks.
    const input = `FROM ubuntu\nRUN ${probe}\n`;
    assertConfined(cluster.must('node1', 'env DOCKER_BUILDKIT=0 docker build -', { input }), [...readOnly, ...masked]);
  });

  await context.test('--privileged keeps a seccomp profile of the user', () => {
    const profile = {
      defaultAction: 'SCMP_ACT_ALLOW',
      syscalls: [{ names: ['mkdir', 'mkdirat'], action: 'SCMP_ACT_ERRNO' }],
    };
    writeFileSync(join(cluster.lab.host('node1').paths.run, 'profile.json'), JSON.stringify(profile));
    const run = 'docker run --rm --privileged --security-opt seccomp=/run/profile.json ubuntu mkdir /new';
    assert.match(cluster.run('node1', run).stderr, /'\/new': Operation not permitted/);
  });

  await context.test('the doctor names a container of Skein 0.1.0, and a restart confines only that one', async () => {
    const open = '--security-opt systempaths=unconfined ubuntu sleep infinity';
    cluster.must('node1', `skein run -d --name wanted ${open}`);
    docker(`run -d --name old ${open}`);
    const path = join(dirname(JSON.parse(inspect('old', 'HostsPath'))), 'config.json');
    await cluster.lab.stopDaemon('node1', 'SIGTERM');
    // That version stored empty lists, without the mark, for every container.
    writeFileSync(path, readFileSync(path, 'utf8').replace(',"keepsEmptyPaths":true', ''));
    await cluster.lab.startDaemon('node1');

    const { stdout, exitCode } = cluster.run('node1', 'skein doctor');
    assert.deepEqual(stdout.match(/container \S+ is not confined/g), ['container old is not confined'], stdout);
    assert.match(stdout, /docker restart old/);
    assert.equal(exitCode, 1);
    // Tools that recreate a container from this output must not pass the empty lists on.
    assert.deepEqual(JSON.parse(inspect('old', 'HostConfig.ReadonlyPaths')), readOnly);

    docker('restart -t 0 old wanted');
    assertConfined(look('old'));
    assert.match(look('wanted'), /^writable$/m);
    assert.equal(inspect('wanted', 'HostConfig.MaskedPaths'), '[]');
    assert.doesNotMatch(cluster.must('node1', `skein doctor ${onlyCauses}`), /confined|protections/);
  });

  await context.test('tasks of services', async () => {
    docker('swarm init --advertise-addr 172.31.1.5');
    docker('service create -d --no-resolve-image --name web ubuntu sleep infinity');
    assertConfined(look(await eventually('the task runs', () => docker('ps -q -f name=^web') || undefined)));
  });
});
