/** Every field of the requests for networks that docs/reference/compatibility.md calls supported has an effect in the kernel. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withField } from '../../../packages/skein/src/api/compatibility/body.ts';
import { callApi } from '../../support/api.ts';
import { Cluster } from '../../support/cluster.ts';
import {
  connectedNetwork,
  networkConnectProbes,
  networkCreateProbes,
  networkDisconnectProbes,
} from './network.ts';

type Body = Record<string, unknown>;

const bodyOf = (fields: Readonly<Record<string, unknown>>): Body =>
  Object.entries(fields).reduce<Body>((body, [path, value]) => withField(body, path, value), {});

test('fields of networks have an effect', async () => {
  await using cluster = await Cluster.start('network-options', 1);
  const { socket } = cluster.lab.host('node1').paths;
  const shell = (script: string): string => {
    const { stdout, stderr } = cluster.run('node1', ['sh', '-c', script], { timeoutMs: 60_000 });
    return stdout.trim() || stderr.trim();
  };
  shell('docker swarm init --advertise-addr=172.31.1.5');
  const wrong: string[] = [];
  const compare = (field: string, seen: string, prints: string | RegExp): void => {
    if (typeof prints === 'string' ? seen !== prints : !prints.test(seen))
      wrong.push(`${field}: expected ${prints}, but saw ${seen}`);
  };
  for (const [field, probe] of Object.entries(networkCreateProbes)) {
    if (typeof probe === 'string') continue;
    if (probe.prepare) shell(probe.prepare);
    const body = bodyOf({ Name: 'probed-network', Driver: 'bridge', ...probe.also, [field]: probe.value });
    const created = await callApi(socket, 'POST', '/v1.51/networks/create', body);
    if (created.status !== 201) {
      wrong.push(`${field}: ${JSON.stringify(created.body)}`);
      continue;
    }
    compare(field, shell(`net=${String(body.Name)}; ${probe.host}`), probe.prints);
    if (field !== 'Ingress')
      compare(`remove after ${field}`, shell(`docker network rm ${String(body.Name)}`), String(body.Name));
  }
  shell(`${connectedNetwork}; docker run -d --name probed ubuntu sleep 1000`);
  for (const [action, known] of [
    ['connect', networkConnectProbes],
    ['disconnect', networkDisconnectProbes],
  ] as const) {
    const given = Object.entries<(typeof networkConnectProbes)[string]>(known).flatMap(([field, probe]) =>
      typeof probe === 'string' ? [] : [[field, probe] as const],
    );
    const body = bodyOf(Object.fromEntries(given.map(([field, { value }]) => [field, value])));
    const { status, body: answer } = await callApi(socket, 'POST', `/v1.51/networks/connected/${action}`, body);
    if (status !== 200) wrong.push(`${action}: ${JSON.stringify(answer)}`);
    for (const [field, { run, prints }] of given)
      compare(`${action}: ${field}`, shell(`docker exec probed sh -c '${run}'`), prints);
  }
  assert.deepEqual(wrong, [], wrong.join('\n'));
});
