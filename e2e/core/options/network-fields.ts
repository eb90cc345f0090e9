/** Every field of the requests for networks that docs/reference/compatibility.md calls supported has an effect in the kernel. */
import assert from 'node:assert/strict';
import { withField } from '../../../packages/skein/src/api/testing/fields.ts';
import { callApi } from '../../support/api.ts';
import { part } from '../parts.ts';
import { connectedNetwork, networkConnectProbes, networkCreateProbes, networkDisconnectProbes } from './network.ts';
import { Observer } from './observe.ts';

type Body = Record<string, unknown>;

const bodyOf = (fields: Readonly<Record<string, unknown>>): Body =>
  Object.entries(fields).reduce<Body>((body, [path, value]) => withField(body, path, value), {});

export const networkFields = part('fields of networks have an effect', async ({ cluster }) => {
  const { socket } = cluster.lab.host('node1').paths;
  const observer = new Observer(cluster);
  const { wrong } = observer;
  await cluster.mustAsync('node1', 'docker swarm init --advertise-addr=172.31.1.5');
  for (const [field, probe] of Object.entries(networkCreateProbes)) {
    if (typeof probe === 'string') continue;
    if (probe.prepare) await observer.run(probe.prepare);
    const body = bodyOf({ Name: 'probed-network', Driver: 'bridge', ...probe.also, [field]: probe.value });
    const created = await callApi(socket, 'POST', '/v1.51/networks/create', body);
    if (created.status !== 201) {
      wrong.push(`${field}: ${JSON.stringify(created.body)}`);
      continue;
    }
    observer.compare(field, await observer.run(`net=${String(body.Name)}; ${probe.host}`), probe.prints);
    if (field !== 'Ingress')
      observer.compare(
        `remove after ${field}`,
        await observer.run(`docker network rm ${String(body.Name)}`),
        String(body.Name),
      );
  }
  await observer.run(`${connectedNetwork}; docker run -d --name probed ubuntu sleep 1000`);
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
      observer.compare(`${action}: ${field}`, await observer.run(`docker exec probed sh -c '${run}'`), prints);
  }
  assert.deepEqual(wrong, [], wrong.join('\n'));
});
