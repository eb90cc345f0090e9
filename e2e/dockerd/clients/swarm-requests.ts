/** Invalid requests for the routes of the swarm and the system. `requests.ts` has those for the others. */

import { asText } from '../../../packages/skein/src/base/text/json.ts';
import { at } from '../../support/json.ts';
import type { Seen } from '../../support/recorded.ts';
import type { Engine } from './engine.ts';

/** `NODE` stands for the node's ID, and `version=NOW` for the object's version. */
type Request = readonly [request: string, body?: object | string];

const spec = (fields: object = {}, task: object = {}, container: object = {}) => ({
  Name: 'odd',
  Mode: { Replicated: { Replicas: 0 } },
  TaskTemplate: { ContainerSpec: { Image: 'ubuntu', ...container }, ...task },
  ...fields,
});
const create = (...parts: Parameters<typeof spec>): Request => ['POST /services/create', spec(...parts)];
const update = (query: string, fields: object = {}): Request => [
  `POST /services/kept/update?${query}`,
  spec({ Name: 'kept', ...fields }),
];
const filtered = (path: string, filters: object): Request => [`GET ${path}?filters=${JSON.stringify(filters)}`];
const file = { Name: 'f', UID: '0', GID: '0', Mode: 0o444 };
const port = { TargetPort: 80, PublishedPort: 8099 };
const node = { Role: 'manager', Availability: 'active' };
const kinds = ['secrets', 'configs'];

const outsideSwarm: readonly Request[] = [
  ...['services', 'tasks', 'nodes', ...kinds].flatMap((kind): Request[] => [[`GET /${kind}`], [`GET /${kind}/x`]]),
  ...['services', 'nodes', ...kinds].flatMap((kind): Request[] => [
    [`DELETE /${kind}/x`],
    [`POST /${kind}/x/update?version=1`, {}],
  ]),
  ...kinds.map((kind): Request => [`POST /${kind}/create`, { Name: 'odd', Data: 'eA==' }]),
  create(),
  ['GET /services/x/logs?stdout=1'],
  ['GET /tasks/x/logs?stdout=1'],
  ['GET /swarm'],
  ['GET /swarm/unlockkey'],
  ['POST /swarm/leave'],
  ['POST /swarm/update?version=1', {}],
  ['POST /swarm/unlock', { UnlockKey: 'x' }],
  ['POST /swarm/init', '{'],
  ...[
    { ListenAddr: '0.0.0.0:x' },
    { AdvertiseAddr: 'nope0' },
    { AdvertiseAddr: '0.0.0.0' },
    { DataPathAddr: 'nope0' },
    { DataPathPort: 80 },
    { DefaultAddrPool: ['x'] },
    { DefaultAddrPool: ['10.20.0.0/16'], SubnetSize: 30 },
    { DefaultAddrPool: ['10.20.0.0/25'], SubnetSize: 24 },
  ].map((fields): Request => ['POST /swarm/init', { ListenAddr: '0.0.0.0:2377', AdvertiseAddr: 'eth0', ...fields }]),
  ['POST /swarm/join', '{'],
  ['POST /swarm/join', {}],
  ['POST /swarm/join', { ListenAddr: '0.0.0.0:2377' }],
  ['POST /swarm/join', { ListenAddr: '0.0.0.0:2377', RemoteAddrs: [''] }],
];

const insideSwarm: readonly Request[] = [
  ...['services', 'tasks', 'nodes', ...kinds].map((kind): Request => [`GET /${kind}?filters=x`]),
  ...['services', 'nodes', ...kinds].flatMap((kind): Request[] => [
    [`DELETE /${kind}/missing`],
    [`POST /${kind}/missing/update?version=1`, {}],
    [`POST /${kind}/missing/update?version=x`, {}],
    [`POST /${kind}/missing/update?version=-1`, {}],
  ]),
  ['GET /services?status=x'],
  ['GET /services/kept?insertDefaults=x'],
  filtered('/services', { mode: ['x'] }),
  filtered('/tasks', { node: ['missing'] }),
  filtered('/nodes', { membership: ['x'] }),
  ['GET /services/kept/logs'],
  ['GET /services/missing/logs?stdout=1'],
  ['GET /services/kept/logs?stdout=1&tail=x'],
  ['GET /services/kept/logs?stdout=1&since=x'],
  ['GET /tasks/missing/logs'],
  ['GET /tasks/missing/logs?stdout=1'],
  ['POST /services/create'],
  ...[
    { Name: 'x'.repeat(64) },
    { Mode: { ReplicatedJob: {} }, UpdateConfig: { Parallelism: 1 } },
    { UpdateConfig: { Delay: -1 } },
    { UpdateConfig: { Monitor: -1 } },
    { UpdateConfig: { MaxFailureRatio: 2 } },
    { RollbackConfig: { Order: 'x' } },
    { RollbackConfig: { FailureAction: 'x' } },
    { EndpointSpec: { Ports: [port, { ...port, TargetPort: 81 }] } },
    { EndpointSpec: { Ports: [{ ...port, PublishedPort: 8098 }] } },
    { TaskTemplate: {} },
  ].map((fields) => create(fields)),
  ...[
    { Runtime: 'x' },
    { RestartPolicy: { Delay: -1 } },
    { RestartPolicy: { Window: -1 } },
    { Resources: { Limits: { NanoCPUs: 1 } } },
    { Resources: { Reservations: { MemoryBytes: 1 } } },
    { Placement: { Constraints: ['node.role>x'] } },
    { Networks: [{ Target: 'ingress' }] },
  ].map((task) => create({}, task)),
  ...[
    { Env: ['A={{.Nope}}'] },
    { Hostname: '{{' },
    { Mounts: [{ Target: '/a' }, { Target: '/a' }] },
    { Mounts: [{ Type: 'bind', Source: '/a', Target: '/a', BindOptions: { Propagation: 'x' } }] },
    { Healthcheck: { Interval: 1 } },
    { Healthcheck: { Timeout: 1 } },
    { Healthcheck: { StartPeriod: 1 } },
    { Healthcheck: { Retries: -1 } },
    { Privileges: { CredentialSpec: {} } },
    { Privileges: { CredentialSpec: { File: 'a', Registry: 'b' } } },
    { Secrets: [{ File: file }] },
    { Secrets: [{ SecretID: 'missing', SecretName: 'missing' }] },
    { Secrets: [{ SecretID: 'missing', SecretName: 'missing', File: file }] },
    { Secrets: [{ SecretID: 'missing', SecretName: 'missing', File: { ...file, Name: '' } }] },
    { Secrets: ['a', 'b'].map((name) => ({ SecretID: name, SecretName: name, File: file })) },
    { Configs: [{ File: file }] },
    { Configs: [{ ConfigID: 'missing', ConfigName: 'missing' }] },
    { Configs: [{ ConfigID: 'missing', ConfigName: 'missing', File: file }] },
    { Configs: [{ ConfigID: 'missing', ConfigName: 'missing', File: file, Runtime: {} }] },
  ].map((container) => create({}, {}, container)),
  update('version=NOW', { Name: 'other' }),
  update('version=NOW', { Mode: { Global: {} } }),
  update('version=NOW&rollback=x'),
  update('version=NOW&rollback=previous'),
  update('version=NOW&registryAuthFrom=x'),
  update('version=NOW&registryAuthFrom=previous-spec'),
  ...kinds.flatMap((kind): Request[] => [
    [`POST /${kind}/create`],
    ...[{ Name: '' }, { Name: 'x'.repeat(65) }, { Name: 'kept' }, { Data: '' }].map(
      (fields): Request => [`POST /${kind}/create`, { Name: 'odd', Data: 'eA==', ...fields }],
    ),
    [`POST /${kind}/kept/update?version=1`, { Name: 'kept' }],
    [`POST /${kind}/kept/update?version=NOW`, { Name: 'other' }],
    [`POST /${kind}/kept/update?version=NOW`, { Name: 'kept', Data: 'eQ==' }],
    [`DELETE /${kind}/kept`],
  ]),
  ['POST /secrets/create', { Name: 'odd', Driver: {} }],
  ['DELETE /nodes/NODE'],
  ['DELETE /nodes/NODE?force=1'],
  ['POST /nodes/NODE/update?version=1', node],
  ...[
    { ...node, Role: 'x' },
    { ...node, Availability: 'x' },
    { ...node, Role: 'worker' },
  ].map((body): Request => ['POST /nodes/NODE/update?version=NOW', body]),
  ['POST /swarm/init', { ListenAddr: '0.0.0.0:2377' }],
  ['POST /swarm/join', { ListenAddr: '0.0.0.0:2377', RemoteAddrs: ['127.0.0.1:1'] }],
  ['POST /swarm/leave'],
  ['POST /swarm/unlock', { UnlockKey: 'x' }],
  ['POST /swarm/update', {}],
  ['POST /swarm/update?version=999999', {}],
  ...['rotateWorkerToken', 'rotateManagerToken', 'rotateManagerUnlockKey'].map(
    (flag): Request => [`POST /swarm/update?version=999999&${flag}=x`, {}],
  ),
  ...[
    { Name: 'other' },
    { CAConfig: { NodeCertExpiry: 1 } },
    { CAConfig: { ExternalCAs: [{ Protocol: 'x', URL: 'https://127.0.0.1:1' }] } },
    { CAConfig: { SigningCAKey: 'x' } },
  ].map((body): Request => ['POST /swarm/update?version=NOW', body]),
  ['POST /auth', '{'],
  ['GET /events?until=x'],
  ['GET /events?filters=x'],
  ['POST /_ping'],
  ['POST /version'],
];

async function answers(engine: Engine, requests: readonly Request[]): Promise<Seen> {
  const id = asText(at(await engine.must('GET /info'), 'Swarm', 'NodeID'));
  const seen: Seen = {};
  for (const [written, body] of requests) {
    let request = written.replace('NODE', id);
    if (request.includes('=NOW')) {
      const object = await engine.must(request.replace(/^POST (.*)\/update.*/, 'GET $1'));
      request = request.replace('=NOW', `=${at(object, 'Version', 'Index')}`);
    }
    const outcome = await engine.outcome(request, body);
    seen[`${written} ${JSON.stringify(body) ?? ''}`.trim()] = outcome;
    // One wrong answer must not change the next ones.
    if (outcome === '201') await engine.must(`DELETE /${request.split('/')[1]}/${at({ ...Object(body) }, 'Name')}`);
  }
  return seen;
}

export const answersOutsideSwarm = (engine: Engine): Promise<Seen> => answers(engine, outsideSwarm);

export async function answersInsideSwarm(engine: Engine): Promise<Seen> {
  const id = async (kind: string) =>
    at(await engine.must(`POST /${kind}/create`, { Name: 'kept', Data: 'eA==' }), 'ID');
  const container = {
    Secrets: [{ SecretID: await id('secrets'), SecretName: 'kept', File: file }],
    Configs: [{ ConfigID: await id('configs'), ConfigName: 'kept', File: file }],
  };
  const EndpointSpec = { Ports: [{ ...port, PublishedPort: 8098 }] };
  await engine.must('POST /services/create', spec({ Name: 'kept', EndpointSpec }, {}, container));
  const seen = await answers(engine, insideSwarm);
  for (const kind of ['services', ...kinds]) await engine.must(`DELETE /${kind}/kept`);
  return seen;
}

/** Part of a request → the status that Skein answers with, in its own words. */
const departures: readonly (readonly [RegExp, number])[] = [
  // Releases of Skein have accepted these, and programs may rely on it.
  [/status=x|insertDefaults=x|tail=x/, 200],
  [/"(Delay|Monitor|Window)":-1/, 201],
  // Skein finds another fault of the request first.
  [/(services|nodes)\/missing\/update\?version=1 /, 404],
  [/swarm\/join \{\}|swarm\/update.*"other"/, 400],
  [/rotate\w+=x/, 500],
  // dockerd's words come from Go's libraries.
  [/ "\{"$|0\.0\.0\.0:x|"NanoCPUs":1\b|\.Nope/, 400],
  [/since=x/, 500],
  // Skein lacks the feature, and says so.
  [/"Registry":"b"|"Runtime":\{\}|"Driver":\{\}|ExternalCAs/, 501],
];

/** Skein answers these with 400, where dockerd has the same words as an internal error. */
const clientErrors = /DataPathPort|DefaultAddrPool|logs$|rollback=x|registryAuthFrom/;

/** @returns whether Skein's outcome of a request is dockerd's, perhaps with a remedy after it, or a known departure. */
export function isSameSwarmOutcome(request: string, skein: unknown, dockerd: unknown): boolean {
  const status = departures.find(([pattern]) => pattern.test(request))?.[1];
  const words = String(status ?? dockerd).trim();
  const expected = clientErrors.test(request) ? words.replace(/^500/, '400') : words;
  return String(skein).toLowerCase().startsWith(expected.toLowerCase());
}
