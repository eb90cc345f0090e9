/** Requests that an engine should reject, and odd ones that it should accept. */

import { eventually } from '../../support/cluster.ts';
import { at } from '../../support/json.ts';
import type { Seen } from '../../support/recorded.ts';
import { otherStatus, otherWords } from './departures.ts';
import { type Engine, isolated, sleeper } from './engine.ts';

type Request = readonly [request: string, body?: object | string];

const create = (fields: object): Request => ['POST /containers/create', { ...sleeper, ...fields }];
const host = (HostConfig: object): Request => create({ HostConfig });
const endpoint = (settings: object, network = 'net'): Request =>
  create({ HostConfig: { NetworkMode: network }, NetworkingConfig: { EndpointsConfig: { [network]: settings } } });
const network = (fields: object): Request => ['POST /networks/create', { Name: 'odd', ...fields }];
const pool = (...Config: object[]): Request => network({ IPAM: { Config } });
const filtered = (path: string, filters: object): Request => [`GET ${path}?filters=${JSON.stringify(filters)}`];
const service = (fields: object, TaskTemplate: object = {}, container: object = {}): Request => [
  'POST /services/create',
  {
    Mode: { Replicated: { Replicas: 0 } },
    TaskTemplate: { ContainerSpec: { Image: 'ubuntu', ...container }, ...TaskTemplate },
    ...fields,
  },
];

const actions = ['unpause', 'top', 'resize?h=1&w=1', 'exec', 'rename?name=running'];
const inStates: Request[] = ['missing', 'created', 'running', 'paused', 'restarting'].flatMap((name): Request[] => [
  ...actions
    .map(
      (action): Request =>
        action === 'top'
          ? [`GET /containers/${name}/top`]
          : [`POST /containers/${name}/${action}`, action === 'exec' ? { Cmd: ['true'] } : undefined],
    )
    .filter(([request]) => request !== 'POST /containers/paused/unpause'),
  ...(name === 'created' ? [] : [[`DELETE /containers/${name}`] as const, [`POST /containers/${name}/start`] as const]),
  ...(name === 'running' ? [] : [[`POST /containers/${name}/pause`] as const]),
]);

/** Unknown drivers are left out, because dockerd looks for their plugin for 15 s. */
const requests: readonly Request[] = [
  ...inStates,
  ['POST /containers/restarting/attach?stdout=1'],
  ['POST /containers/paused/attach?stdout=1'],
  ['POST /containers/running/attach?stdout=1&detachKeys=ctrl-'],
  ['POST /containers/created/kill'],
  ['POST /containers/missing/kill'],
  ['POST /containers/created/stop'],
  ['POST /containers/paused/kill?signal=WINCH'],
  ['POST /containers/running/kill?signal=NOPE'],
  ['POST /containers/running/kill?signal=0'],
  ['POST /containers/running/kill?signal=99'],
  ['POST /containers/running/stop?signal=NOPE'],
  ['POST /containers/running/restart?signal=NOPE'],
  ['POST /containers/running/stop?t=x'],
  ['POST /containers/missing/restart'],
  ['POST /containers/running/rename?name='],
  ['POST /containers/running/rename?name=a%20b'],
  ['POST /containers/running/resize?h=x&w=1'],
  ['POST /containers/running/resize?h=1'],
  ...['h=-1&w=80', 'h=1&w=-1', 'h=4294967296&w=1', 'w=1', 'h=1&w=x'].flatMap((size): Request[] => [
    [`POST /containers/running/resize?${size}`],
    [`POST /exec/missing/resize?${size}`],
  ]),
  ['POST /containers/running/wait?condition=x'],
  ['POST /containers/missing/wait'],
  ['POST /containers/missing/stop'],
  ['POST /containers/missing/update', {}],
  ['POST /containers/missing/attach?stdout=1'],
  ['POST /containers/running/restart?t=x'],
  ['POST /containers/running/kill?signal=-1'],
  ['POST /containers/running/rename?name=created'],
  ['POST /containers/created/kill?signal=TERM'],
  ...['json', 'logs?stdout=1', 'stats', 'changes', 'export', 'archive?path=/'].map(
    (path): Request => [`GET /containers/missing/${path}`],
  ),
  ['GET /containers/running/logs?stdout=1&until=x'],
  ['GET /containers/running/logs?stdout=1&tail=x'],
  ['GET /containers/running/top?ps_args=-o%20comm'],
  ['GET /containers/running/top?ps_args=-o%20pid=PID,comm=PIDS'],
  ['PUT /containers/running/archive'],
  ['POST /containers/created/start', { Privileged: true }],
  ['POST /containers/created/start?checkpoint=one'],
  ['DELETE /containers/created?link=1'],
  ['GET /containers/running/logs'],
  ['GET /containers/running/logs?stdout=1&since=x'],
  ['GET /containers/running/top?ps_args=--nope'],
  ['GET /containers/running/stats?one-shot=1&stream=1'],
  ['GET /containers/running/archive'],
  ['GET /containers/running/archive?path=/missing'],
  ['GET /containers/running/archive?path=/etc/passwd/'],
  ['GET /containers/running/archive?path=/etc/passwd/x'],
  ['PUT /containers/running/archive?path=/missing'],
  ['PUT /containers/running/archive?path=/etc/passwd'],
  ['PUT /containers/running/archive?path=/tmp', 'no archive'],
  ['GET /containers/json?limit=x'],
  ['GET /containers/json?filters=x'],
  ...[
    { nope: ['x'] },
    { status: ['x'] },
    { health: ['x'] },
    { exited: ['x'] },
    { before: ['missing'] },
    { 'is-task': ['x'] },
    { publish: ['x'] },
    { expose: ['1:2'] },
    { since: ['missing'] },
    { 'is-task': ['true', 'false'] },
    { name: ['('] },
  ].map((each) => filtered('/containers/json', each)),
  ...['/volumes', '/networks', '/services', '/tasks', '/nodes', '/secrets', '/configs'].map((path) =>
    filtered(path, { nope: ['x'] }),
  ),
  filtered('/networks', { type: ['x'] }),
  filtered('/networks', { dangling: ['x'] }),
  filtered('/volumes', { dangling: ['x'] }),
  filtered('/tasks', { 'desired-state': ['x'] }),
  filtered('/tasks', { service: ['missing'] }),
  filtered('/nodes', { role: ['x'] }),
  ['GET /events?until=1&filters={"nope":["x"]}'],
  ['GET /events?since=2&until=1'],
  ['GET /events?since=x'],
  ['GET /system/df?type=x'],
  ['POST /containers/prune?filters={"until":["x"]}'],
  ['POST /containers/prune?filters={"until":["1","2"]}'],
  ['POST /containers/prune?filters={"nope":["x"]}'],
  ['POST /volumes/prune?filters={"until":["1"]}'],
  ['POST /volumes/prune?filters={"all":["x"]}'],
  ['POST /volumes/prune?filters={"all":["true","false"]}'],
  ['POST /containers/running/exec', {}],
  ['POST /containers/running/exec', '{'],
  ['POST /containers/running/exec', { Cmd: 'true' }],
  ['POST /containers/running/exec', { Cmd: [''] }],
  ['POST /containers/running/exec', { Cmd: ['true'], ConsoleSize: [-1, 1] }],
  ['POST /containers/running/exec', { Cmd: ['true'], DetachKeys: 'ctrl-' }],
  ['POST /containers/running/exec', { Cmd: ['true'], User: 'nobody-here' }],
  ['POST /exec/missing/start', {}],
  ['GET /exec/missing/json'],
  ['POST /exec/missing/resize?h=1&w=1'],
  ...[
    { Memory: 1 },
    { CpuShares: -1 },
    { MemoryReservation: 1 },
    { CpuPeriod: 1 },
    { Memory: 'x' },
    { CpusetCpus: 'x' },
    { NanoCpus: 1e15 },
    { RestartPolicy: { Name: 'x' } },
    { RestartPolicy: { Name: 'always', MaximumRetryCount: 1 } },
    { RestartPolicy: { Name: 'on-failure', MaximumRetryCount: -1 } },
  ].map((body): Request => ['POST /containers/created/update', body]),
  ['POST /containers/removable/update', { RestartPolicy: { Name: 'always' } }],
  ['POST /containers/create'],
  ['POST /containers/create', '{'],
  ['POST /containers/create', '[]'],
  ['POST /containers/create', {}],
  ['POST /containers/create?name=a', sleeper],
  ['POST /containers/create?name=running', sleeper],
  ['POST /containers/create?platform=x/y/z/w', sleeper],
  create({ Image: 'missing' }),
  create({ Image: 'UPPER' }),
  create({ Cmd: 5 }),
  create({ Cmd: 'true' }),
  create({ Cmd: [''] }),
  create({ Cmd: [], Entrypoint: [''] }),
  create({ Image: '' }),
  create({ Image: 'a:b:c' }),
  create({ Image: `sha256:${'0'.repeat(64)}` }),
  create({ Tty: 'x' }),
  create({ Hostname: 'x', HostConfig: { UTSMode: 'host' } }),
  create({ Hostname: 'x', HostConfig: { NetworkMode: 'container:running' } }),
  ...[{ Timeout: 1 }, { Retries: -1 }, { StartPeriod: 1 }, { StartInterval: -1 }].map((Healthcheck) =>
    create({ Healthcheck }),
  ),
  create({ Env: ['=x'] }),
  create({ Env: [''] }),
  create({ StopSignal: 'NOPE' }),
  create({ WorkingDir: 'x' }),
  create({ User: 'nobody-here' }),
  create({ Hostname: 'x'.repeat(70) }),
  create({ MacAddress: 'x' }),
  create({ ExposedPorts: { 'x/tcp': {} } }),
  create({ Volumes: { x: {} } }),
  create({ Volumes: { '/': {} } }),
  create({ Healthcheck: { Test: ['CMD', 'true'], Interval: 1 } }),
  ...[
    { 'x/tcp': [{}] },
    { '80/tcp': [{ HostPort: 'x' }] },
    { '80/tcp': [{ HostPort: '70000' }] },
    { '80/tcp': [{ HostPort: '9-1' }] },
    { '70000/tcp': [{}] },
  ].map((PortBindings) => host({ PortBindings })),
  ...[['x'], ['/a:b'], ['/a:/b:x'], ['/a:/'], ['/a:/b', '/c:/b'], ['a b:/b'], [':/b']].map((Binds) => host({ Binds })),
  ...['', '/a:ro', '/a:/b:ro,rw', '/a:/b:ro:x', '/a:/b:nocopy', 'used:/b:shared', '/a:', 'a:/b'].map((bind) =>
    host({ Binds: [bind] }),
  ),
  ...['private', 'rprivate', 'slave', 'shared'].flatMap((Propagation) => [
    host({ Binds: [`/:/host:${Propagation}`] }),
    host({ Mounts: [{ Type: 'bind', Source: '/', Target: '/host', BindOptions: { Propagation } }] }),
  ]),
  ...[
    { Type: 'volume', Target: '/' },
    { Type: 'volume', Target: 'x' },
    { Type: 'volume', Source: 'a b' },
    { Type: 'volume', VolumeOptions: { Subpath: 'x' } },
    ...['/x', '../x', 'missing'].map((Subpath) => ({ Type: 'volume', Source: 'used', VolumeOptions: { Subpath } })),
    { Type: 'volume', Source: 'odd', VolumeOptions: { DriverConfig: { Name: 'local', Options: { x: 'y' } } } },
    { Type: 'bind', Source: '/tmp', VolumeOptions: { NoCopy: true } },
    { Type: 'bind', Source: '/tmp', BindOptions: { ReadOnlyForceRecursive: true } },
    { Type: 'tmpfs', TmpfsOptions: { Options: [['x']] } },
    { Type: '' },
    { Type: 'bind', Source: '/missing' },
    { Type: 'bind' },
    { Type: 'bind', Source: 'x' },
    { Type: 'x' },
    { Type: 'tmpfs', Source: 'x' },
    { Type: 'volume', Target: '' },
    { Type: 'volume', BindOptions: { Propagation: 'shared' } },
    { Type: 'bind', Source: '/tmp', BindOptions: { Propagation: 'x' } },
  ].map((mount) => host({ Mounts: [{ Target: '/a', ...mount }] })),
  ...[
    { Memory: 1 },
    { Memory: 1e8, MemorySwap: 1e7 },
    { MemorySwap: 1e8 },
    { Memory: 1e8, MemoryReservation: 2e8 },
    { MemorySwappiness: 101 },
    { NanoCpus: 1e15 },
    { NanoCpus: 1e9, CpuPeriod: 1e5 },
    { CpuPeriod: 1 },
    { CpuQuota: 1 },
    { CpusetCpus: 'x' },
    { CpusetCpus: '999' },
    { OomScoreAdj: 2000 },
    { ShmSize: -1 },
    { CapAdd: ['NOPE'] },
    { CapDrop: ['NOPE'] },
    { SecurityOpt: ['x'] },
    { SecurityOpt: ['x=y'] },
    { SecurityOpt: ['no-new-privileges=x'] },
    { Annotations: { '': 'x' } },
    { Isolation: 'x' },
    { UTSMode: 'x' },
    { CgroupnsMode: 'x' },
    { CpusetMems: 'x' },
    { CpusetMems: '999' },
    { MemoryReservation: 1 },
    { ConsoleSize: [-1, 1] },
    { DeviceCgroupRules: ['x'] },
    { IpcMode: 'container:missing' },
    { IpcMode: 'container:' },
    { PidMode: 'container:' },
    { VolumesFrom: [''] },
    { VolumesFrom: ['created:ro,z'] },
    { VolumesFrom: ['running:nocopy'] },
    { Tmpfs: { '/': '' } },
    { Tmpfs: { '/a': 'x' } },
    { ExtraHosts: ['x:y'] },
    { LogConfig: { Type: 'json-file', Config: { 'max-buffer-size': '1m' } } },
    { LogConfig: { Type: 'local', Config: { x: 'y' } } },
    { RestartPolicy: { Name: 'always', MaximumRetryCount: -1 } },
    { Runtime: 'x' },
    { PidMode: 'x' },
    { IpcMode: 'x' },
    { PidMode: 'container:missing' },
    { IpcMode: 'container:running' },
    { NetworkMode: 'missing' },
    { NetworkMode: 'container:' },
    { Links: ['missing:x'] },
    { VolumesFrom: ['missing'] },
    { VolumesFrom: ['running:x'] },
    { Tmpfs: { x: '' } },
    { ExtraHosts: ['x'] },
    { LogConfig: { Type: 'json-file', Config: { x: 'y' } } },
    { LogConfig: { Type: 'json-file', Config: { mode: 'x' } } },
    { RestartPolicy: { Name: 'x' } },
    { RestartPolicy: { Name: 'no', MaximumRetryCount: 1 } },
    { RestartPolicy: { Name: 'on-failure', MaximumRetryCount: -1 } },
    { AutoRemove: true, RestartPolicy: { Name: 'always' } },
  ].map(host),
  endpoint({ IPAMConfig: { IPv4Address: 'x' } }),
  endpoint({ IPAMConfig: { IPv4Address: '192.0.2.1' } }),
  endpoint({ IPAMConfig: { IPv6Address: 'x' } }),
  endpoint({ MacAddress: 'x' }),
  endpoint({ Aliases: ['x'] }, 'bridge'),
  network({ Name: '' }),
  network({ Name: 'net' }),
  network({ Driver: 'host' }),
  pool({ Subnet: 'x' }),
  pool({ Subnet: '10.77.0.0/24' }),
  pool({ Subnet: '10.78.0.0/24', Gateway: '10.1.0.1' }),
  pool({ Subnet: '10.78.0.0/24', IPRange: '10.1.0.0/24' }),
  ['GET /networks/missing'],
  ['DELETE /networks/missing'],
  ['DELETE /networks/bridge'],
  ['DELETE /networks/net'],
  ['POST /networks/missing/connect', { Container: 'running' }],
  ['POST /networks/net/connect', { Container: 'missing' }],
  ['POST /networks/net/connect', { Container: 'running' }],
  ['POST /networks/net/connect', { Container: 'paused' }],
  ['POST /networks/net/connect', {}],
  ['POST /networks/host/connect', { Container: 'running' }],
  ['POST /networks/none/connect', { Container: 'running' }],
  ['POST /networks/bridge/connect', { Container: 'running', EndpointConfig: { Aliases: ['x'] } }],
  ['POST /networks/bridge/disconnect', { Container: 'running' }],
  ['POST /networks/missing/disconnect', { Container: 'running' }],
  ['POST /networks/net/disconnect', { Container: 'missing' }],
  ['POST /volumes/create', { Name: 'a b' }],
  ['POST /volumes/create', { Name: 'a' }],
  ['POST /volumes/create', { Name: 'odd', DriverOpts: { x: 'y' } }],
  ['POST /volumes/create', { Name: 'odd', DriverOpts: { type: 'tmpfs' } }],
  ['POST /volumes/create', { Name: 'odd', DriverOpts: { device: 'tmpfs' } }],
  ['POST /volumes/create', { Name: 'odd', DriverOpts: { o: 'bind' } }],
  ['POST /volumes/create', { Name: 'odd', DriverOpts: { size: 'x' } }],
  ['POST /volumes/create', { Name: '../odd' }],
  ['POST /volumes/create', { Name: 5 }],
  ['POST /volumes/create', '{'],
  ['PUT /volumes/used', {}],
  ['DELETE /volumes/used?force=1'],
  ['GET /volumes/missing'],
  ['DELETE /volumes/missing'],
  ['DELETE /volumes/missing?force=1'],
  ['DELETE /volumes/used'],
  ...['services', 'tasks', 'nodes', 'secrets', 'configs'].map((kind): Request => [`GET /${kind}/missing`]),
  ['POST /services/create', {}],
  service({ Name: 'a b' }),
  service({ Name: 'web' }),
  service({ Mode: { Replicated: {}, Global: {} } }),
  service({ EndpointSpec: { Mode: 'x' } }),
  service({ EndpointSpec: { Mode: 'dnsrr', Ports: [{ TargetPort: 80, PublishedPort: 80 }] } }),
  service({ UpdateConfig: { Order: 'x' } }),
  service({ UpdateConfig: { FailureAction: 'x' } }),
  service({}, { Networks: [{ Target: 'missing' }] }),
  service({}, { Networks: [{ Target: 'net' }] }),
  service({}, { RestartPolicy: { Condition: 'x' } }),
  service({}, { Placement: { Constraints: ['x'] } }),
  service({}, { Resources: { Limits: { MemoryBytes: 1 } } }),
  service({}, {}, { Image: '' }),
  service({}, {}, { Image: 'UPPER' }),
  service({}, {}, { Mounts: [{ Type: 'x', Target: '/a' }] }),
  ['POST /services/web/update', {}],
  ['POST /services/web/update?version=1', { Name: 'web', TaskTemplate: { ContainerSpec: { Image: 'ubuntu' } } }],
  ['POST /secrets/create', { Name: 'a b', Data: 'eA==' }],
  ['POST /secrets/create', { Name: 'odd', Data: '!' }],
  ['POST /configs/create', { Name: 'odd' }],
  ['GET /nope'],
  ['PATCH /info'],
  ['POST /info'],
  ['OPTIONS /info'],
  ['GET /v1/info'],
  ['GET /v1.44.0/info'],
  ['GET /containers/running/json?size=%zz'],
];

export async function answersToRequests(engine: Engine): Promise<Seen> {
  await engine.must('POST /networks/create', { Name: 'net', IPAM: { Config: [{ Subnet: '10.77.0.0/24' }] } });
  await engine.must(...(service({ Name: 'web' }) as [string, object]));
  await engine.must('POST /containers/create?name=created', isolated);
  await engine.must('POST /containers/create?name=removable', { ...sleeper, HostConfig: { AutoRemove: true } });
  await engine.run('running', { ...sleeper, HostConfig: { NetworkMode: 'net', Binds: ['used:/used'] } });
  await engine.run('paused');
  await engine.must('POST /containers/paused/pause');
  const dataRoot = String(at(await engine.must('GET /info'), 'DockerRootDir'));
  const seen: Seen = {};
  for (const [request, body] of requests) {
    const name = `${request} ${JSON.stringify(body) ?? ''}`.replace(JSON.stringify(sleeper).slice(1, -1), '…').trim();
    if (request.includes('/restarting')) await untilRestartIsFar(engine);
    // dockerd prints a filter's values in the random order of a Go map.
    const outcome = (await engine.outcome(request, body)).replace('=[false true]', '=[true false]');
    seen[name] = outcome.replace(dataRoot, 'ROOT').replace(/id:"[0-9a-f]{12}"/, 'id:ID');
    if (request === 'POST /networks/create' && seen[name] === '201') await engine.must('DELETE /networks/odd');
  }
  for (const id of (await engine.docker('ps --all --quiet')).split('\n'))
    await engine.must(`DELETE /containers/${id}?force=1`);
  for (const path of ['/services/web', '/networks/net']) await engine.must(`DELETE ${path}`);
  return seen;
}

/** The answers name this machine's processors or its `ps`, or depend on what its cgroups can limit. */
export const dependsOnMachine = (request: string): boolean => /NanoCpus|Cpuset|MemorySwap|ps_args/.test(request);

/** @returns whether Skein's outcome of a request is dockerd's, perhaps with a remedy after it, or a known departure. */
export function isSameOutcome(request: string, skein: unknown, dockerd: unknown): boolean {
  const [actual, expected] = [String(skein), String(dockerd)];
  const status = Object.entries(otherStatus).find(([part]) => request.includes(part))?.[1];
  if (status !== undefined) return actual.startsWith(String(status));
  const compared = otherWords.some((part) => expected.includes(part)) ? expected.slice(0, 3) : expected;
  return actual.toLowerCase().startsWith(compared.toLowerCase());
}

/** Waits until the next restart of the container `restarting` is at least five seconds away. */
async function untilRestartIsFar(engine: Engine): Promise<void> {
  const isFar = async (): Promise<boolean> => {
    const container = await engine.must('GET /containers/restarting/json');
    // dockerd counts a restart when the wait begins, and Skein when it ends.
    const earlier = Number(at(container, 'RestartCount')) - (engine.name === 'dockerd' ? 1 : 0);
    const next = Date.parse(String(at(container, 'State', 'FinishedAt'))) + Math.min(100 * 2 ** earlier, 60_000);
    return at(container, 'State', 'Restarting') === true && next > Date.now() + 5000;
  };
  await eventually('the container waits for its restart', isFar, 240_000);
}
