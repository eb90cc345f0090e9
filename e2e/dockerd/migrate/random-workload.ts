/** A random stack and random containers on a manager. SKEIN_SEED chooses others. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { testSeed } from '../../../packages/skein/src/base/testing.ts';
import { eventually } from '../../support/cluster.ts';
import { dockerdSocket } from '../../support/dockerd.ts';
import type { MigratingSwarm } from '../../support/migration.ts';

const one = fc.constantFrom;
const some = <T>(fields: { [K in keyof T]: fc.Arbitrary<T[K]> }) =>
  fc.record(fields, { requiredKeys: [], noNullPrototype: true });

/** The keys of a service in a Compose file. */
const service = some({
  environment: one({ A: '1' }, { B: '', C: 'x y' }),
  labels: one({ tier: 'back' }),
  user: one('7', '7:8'),
  working_dir: one('/tmp'),
  hostname: one('box', '{{.Service.Name}}'),
  read_only: fc.boolean(),
  tty: fc.boolean(),
  init: fc.boolean(),
  stop_grace_period: one('0s', '3s', '2m'),
  cap_add: one(['NET_RAW']),
  cap_drop: one(['MKNOD']),
  sysctls: one({ 'net.core.somaxconn': '256' }),
  ulimits: one({ nofile: { soft: 512, hard: 1024 } }),
  dns_search: one(['example.test']),
  extra_hosts: one(['peer:192.0.2.7']),
  secrets: one<unknown[]>(['password'], [{ source: 'password', target: 'key', mode: 0o400 }]),
  configs: one(['settings']),
  volumes: one<unknown[]>(['data:/data'], ['/etc/hostname:/host:ro'], [{ type: 'tmpfs', target: '/scratch' }]),
  networks: one<object>(['back'], { back: { aliases: ['alias'] }, default: {} }),
  logging: one({ driver: 'json-file', options: { 'max-size': '1m' } }),
  healthcheck: one<object>(
    { test: ['CMD', 'true'], interval: '2s' },
    { test: 'true', interval: '3s', timeout: '1m', retries: 9, start_period: '1s' },
    { disable: true },
  ),
  deploy: some({
    endpoint_mode: one('vip', 'dnsrr'),
    labels: one({ owner: 'shop' }),
    resources: one<object>({ limits: { memory: '64M' } }, { reservations: { memory: '8M' }, limits: { pids: 99 } }),
    restart_policy: one<object>({ condition: 'on-failure' }, { delay: '0s', max_attempts: 3 }, { window: '1m' }),
    update_config: one<object>({ order: 'start-first' }, { parallelism: 2, monitor: '0s', failure_action: 'rollback' }),
    placement: one<object>({ preferences: [{ spread: 'node.id' }] }, { constraints: ['node.platform.os==linux'] }),
  }),
});

const container = fc.record({
  runs: fc.boolean(),
  writes: fc.boolean(),
  flags: fc.subarray([
    ...[
      '--env A=1',
      '--label tier=front',
      '--workdir /tmp',
      '--hostname box',
      '--tty',
      '--init',
      '--restart unless-stopped',
    ],
    ...[
      '--memory 64m',
      '--pids-limit 99',
      '--cap-add NET_RAW',
      '--ulimit nofile=512:1024',
      '--add-host peer:192.0.2.7',
    ],
    ...['--volume files:/files', '--volume /anonymous', '--tmpfs /scratch', '--network local', '--stop-timeout 3'],
    ...['--health-cmd true', '--log-opt max-size=1m', '--shm-size 8m', '--dns-search example.test', '--expose 80'],
  ]),
});

const configKeys = 'Image Cmd Env Labels WorkingDir Hostname Tty StopSignal StopTimeout Healthcheck ExposedPorts';
const hostKeys = 'RestartPolicy Memory PidsLimit CapAdd Ulimits ExtraHosts Tmpfs LogConfig ShmSize DnsSearch Init';

interface Inspected {
  State: { Running: boolean };
  Config: Record<string, unknown>;
  HostConfig: Record<string, unknown>;
  NetworkSettings: { Networks: object };
  Mounts: { Type: string; Name: string; Destination: string; RW: boolean }[];
}

/** @returns what `docker run` has asked for. The engines show an unset value as null, false or empty, or leave it out. */
function containerFacts({ State, Config, HostConfig, NetworkSettings, Mounts }: Inspected): object {
  const isSet = (value: unknown): boolean => Boolean(value) && !['[]', '{}'].includes(JSON.stringify(value));
  const pick = (values: Record<string, unknown>, keys: string): object =>
    Object.fromEntries(keys.split(' ').flatMap((key) => (isSet(values[key]) ? [[key, values[key]]] : [])));
  return {
    ...{ runs: State.Running, ...pick(Config, configKeys), ...pick(HostConfig, hostKeys) },
    networks: Object.keys(NetworkSettings.Networks),
    mounts: Mounts.map(({ Type, Name, Destination, RW }) => `${Type} ${Name} ${Destination} ${RW}`).sort(),
  };
}

export interface RandomWorkload {
  /** Adds a service that dockerd has never seen, so that it gets Skein's form of the spec. */
  addOnSkein(): Promise<void>;
  /** Asserts that specs stay equal and that nothing restarts without need: in the move of node1, a deployment or scaling. */
  assertSurvives(move: () => Promise<void>): Promise<void>;
}

/** Needs the image `ubuntu` on the manager node1 and on the worker node2. */
export async function deployRandomWorkload(swarm: MigratingSwarm): Promise<RandomWorkload> {
  const seed = testSeed();
  const docker = (command: string, ...more: string[]): string =>
    swarm.docker('node1', [...command.split(' '), ...more]);
  const lines = (text: string): string[] =>
    text
      .split('\n')
      .map((line) => line.trim())
      .sort();

  const stackFile = join(swarm.cluster.lab.paths.data, 'stack.yml');
  const idle = { image: 'ubuntu', command: ['sleep', 'infinity'], stop_signal: 'SIGKILL' };
  const services = Object.fromEntries(
    (await fc.sample(fc.noBias(service), { seed, numRuns: 4 })).map((keys, index) => [
      `s${index}`,
      { ...idle, ...keys, deploy: { ...keys.deploy, replicas: 2 } },
    ]),
  );
  const names = Object.keys(services).map((name) => `shop_${name}`);
  const file = { file: `${stackFile}.data` };
  writeFileSync(file.file, 'open sesame');
  const objects = {
    networks: { back: {} },
    volumes: { data: {} },
    secrets: { password: file },
    configs: { settings: file },
  };
  writeFileSync(stackFile, JSON.stringify({ version: '3.9', services, ...objects }));
  const deploy = (): string => docker(`stack deploy --resolve-image never --compose-file ${stackFile} shop`);
  deploy();

  docker('network create local');
  const containers = (await fc.sample(fc.noBias(container), { seed, numRuns: 4 })).map((each, index) => ({
    ...each,
    name: `c${index}`,
  }));
  for (const { name, flags, runs, writes } of containers) {
    docker(['run --detach --stop-signal SIGKILL --name', name, ...flags, 'ubuntu sleep infinity'].join(' '));
    if (writes) docker(`exec ${name} sh -c`, `echo ${name} >/written`);
    if (!runs) docker(`stop ${name}`);
  }
  const untilAllRun = async (): Promise<void> => {
    for (const name of names) await swarm.untilRunning(name, 2);
  };
  await untilAllRun();

  const facts = () => ({
    specs: docker('service inspect --format', '{{json .Spec}}', ...names)
      .split('\n')
      .map((line) => JSON.parse(line)),
    tasks: lines(docker('service ps --no-trunc --format', '{{.ID}} {{.Name}} {{.Node}} {{.DesiredState}}', ...names)),
    containers: JSON.parse(docker('inspect', ...containers.map(({ name }) => name))).map(containerFacts),
    worker: swarm.processes('node2'),
  });
  const addOnSkein = async (): Promise<void> => {
    const mount = '--mount type=tmpfs,dst=/scratch,tmpfs-size=1m';
    const flags = `--replicas 2 --stop-signal SIGKILL --health-cmd true --health-interval 2s ${mount}`;
    docker(`service create --detach --no-resolve-image --name late ${flags} ubuntu sleep infinity`);
    names.push('late');
    await untilAllRun();
  };

  const assertSurvives = async (move: () => Promise<void>): Promise<void> => {
    const original = facts();
    await move();
    await untilAllRun();
    assert.deepEqual(facts(), original);
    for (const { name } of containers.filter(({ writes }) => writes))
      assert.match(
        swarm.cluster.must('node1', ['sh', '-c', `docker -H ${dockerdSocket} cp ${name}:/written - | tar -xO`]),
        new RegExp(`^${name}\n$`),
      );
    const processes = swarm.processes('node1');
    deploy();
    // Scaling by nothing writes the spec again, as any scaling does.
    docker('service scale --detach', ...names.map((name) => `${name}=2`));
    // A manager handles its changes in order, so it has judged the others once this one is done.
    docker('service create --detach --no-resolve-image --name marker --mode replicated-job ubuntu true');
    await eventually(
      'the marker has run',
      () => /^Complete/.test(docker('service ps --format {{.CurrentState}} marker')) || undefined,
      120_000,
    );
    docker('service rm marker');
    assert.deepEqual({ ...facts(), processes: swarm.processes('node1') }, { ...original, processes });
  };
  return { addOnSkein, assertSurvives };
}
