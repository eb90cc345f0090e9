import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TestCluster } from '../swarm/manager/testing/cluster.ts';
import { FakeEngine, fakeOverlay } from './testing/fake-engine.ts';
import { withField } from './testing/fields.ts';

const name = 'a\n192.0.2.1 bank';
const task = 'TaskTemplate.ContainerSpec';
const requests = [
  {
    path: '/containers/create',
    body: { Image: 'ubuntu' },
    fields: [
      ...['Hostname', 'Domainname', 'HostConfig.Links[]', 'HostConfig.ExtraHosts[]'],
      ...['HostConfig.Dns[]', 'HostConfig.DnsSearch[]', 'HostConfig.DnsOptions[]'],
      ...['NetworkingConfig.EndpointsConfig.net.Aliases[]', 'NetworkingConfig.EndpointsConfig.net.Links[]'],
    ],
  },
  { path: '/networks/net/connect', body: { Container: 'container' }, fields: ['EndpointConfig.Aliases[]'] },
  {
    path: '/services/create',
    body: {
      Labels: { host: 'plain' },
      TaskTemplate: {
        ContainerSpec: { Image: 'ubuntu', Hostname: '{{.Service.Labels.host}}' },
        Networks: [{ Target: 'net' }],
      },
    },
    fields: [
      ...[`${task}.Hostname`, 'Labels.host', `${task}.Hosts[]`, 'TaskTemplate.Networks[].Aliases[]'],
      ...['Nameservers', 'Search', 'Options'].map((list) => `${task}.DNSConfig.${list}[]`),
    ],
  },
];

test("a name with a line break is rejected wherever it could reach a container's /etc files or DNS", async () => {
  await using cluster = new TestCluster();
  await using engine = await FakeEngine.start();
  await engine.request('POST', '/swarm/init', {});
  engine.swarm.control = () => cluster.control;
  engine.addContainer('c'.repeat(64), 'container', fakeOverlay());
  Object.assign(engine.standalone, { has: () => true });
  await engine.request('POST', '/networks/create', { Name: 'net', Driver: 'overlay' });
  const assertRejected = async (path: string, body: object) => {
    const { status, text } = await engine.request('POST', path, body);
    assert.equal(status, 400, `${JSON.stringify(body)}: ${text}`);
    assert.match(text, /invalid .*a\\\\n192.0.2.1 bank.*remove its line breaks/);
  };
  for (const { path, body, fields } of requests)
    for (const field of fields) await assertRejected(path, withField(body, field, name));
  await assertRejected(`/build?extrahosts=first:192.0.2.2&extrahosts=${encodeURIComponent(name)}`, {});
});
