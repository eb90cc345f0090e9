/** Requests for networks that an engine should reject or accept, and what it shows of links. */
import { asList } from '../../../packages/skein/src/base/text/json.ts';
import { at } from '../../support/json.ts';
import type { Seen } from '../../support/recorded.ts';
import { type Engine, sleeper } from './engine.ts';

type Request = readonly [request: string, body?: object | string];

const network = (fields: object): Request => ['POST /networks/create', { Name: 'odd', ...fields }];
const pool = (...Config: object[]): Request => network({ IPAM: { Config } });
const inSubnet = (fields: object): Request => pool({ Subnet: '10.78.0.0/24', ...fields });
const bridge = (option: string, value: string): Request =>
  network({ Options: { [`com.docker.network.${option}`]: value } });
const connect = (name: string, EndpointConfig: object): Request => [
  `POST /networks/${name}/connect`,
  { Container: 'member', EndpointConfig },
];

const requests: readonly Request[] = [
  ['POST /networks/create'],
  ['POST /networks/create', '{'],
  ...[' ', 'bridge', 'host', 'none', 'default', 'a b', 'a/b', 'container:x', 5].map((Name) => network({ Name })),
  network({ Driver: 'null' }),
  network({ Scope: 'x' }),
  network({ Ingress: true }),
  network({ Driver: 'overlay', Scope: 'local' }),
  network({ Driver: 'overlay', Ingress: true }),
  network({ Driver: 'overlay', Name: 'a b' }),
  network({ Driver: 'overlay', IPAM: { Config: [{ Subnet: 'x' }] } }),
  network({ Driver: 'overlay', IPAM: { Config: [{ Subnet: '10.78.0.0/24', Gateway: '10.1.0.1' }] } }),
  network({ ConfigOnly: true, Internal: true }),
  network({ ConfigOnly: true, ConfigFrom: { Network: 'settings' } }),
  network({ ConfigFrom: { Network: 'missing' } }),
  network({ ConfigFrom: { Network: 'fixed' } }),
  network({ ConfigFrom: { Network: 'settings' }, Labels: { a: 'b' } }),
  network({ ConfigFrom: { Network: 'settings' }, Options: { a: 'b' } }),
  network({ Driver: 'macvlan', Options: { macvlan_mode: 'x' } }),
  network({ Driver: 'macvlan', Options: { parent: 'missing' } }),
  network({ Driver: 'macvlan', Options: { parent: 'lo' } }),
  pool({}),
  pool({ Subnet: '10.78.0.0' }),
  pool({ Subnet: '10.78.0.0/33' }),
  pool({ Subnet: '10.78.0.0/32' }),
  pool({ Gateway: '10.78.0.1' }),
  pool({ IPRange: '10.78.0.0/25' }),
  inSubnet({ Gateway: 'x' }),
  inSubnet({ Gateway: '10.78.0.0' }),
  inSubnet({ Gateway: 'fd00::1' }),
  inSubnet({ IPRange: 'x' }),
  inSubnet({ IPRange: '10.78.0.0/16' }),
  inSubnet({ AuxiliaryAddresses: { a: 'x' } }),
  inSubnet({ AuxiliaryAddresses: { a: '10.1.0.1' } }),
  inSubnet({ Gateway: '10.78.0.1', AuxiliaryAddresses: { a: '10.78.0.1' } }),
  network({ Internal: true, IPAM: { Config: [{ Subnet: '10.78.0.0/31' }] } }),
  bridge('enable_ipv6', 'x'),
  bridge('driver.mtu', 'x'),
  bridge('driver.mtu', '-1'),
  bridge('bridge.enable_icc', 'x'),
  bridge('bridge.enable_ip_masquerade', 'x'),
  bridge('bridge.host_binding_ipv4', 'x'),
  bridge('bridge.gateway_mode_ipv4', 'x'),
  bridge('bridge.name', 'x'.repeat(16)),
  bridge('bridge.name', 'docker0'),
  ['GET /networks/fixed?verbose=x'],
  ['GET /networks/fixed?scope=swarm'],
  ['GET /networks?filters=x'],
  ['DELETE /networks/host'],
  ['DELETE /networks/none'],
  ['POST /networks/prune?filters={"nope":["x"]}'],
  ['POST /networks/prune?filters={"until":["x"]}'],
  ['POST /networks/prune?filters={"until":["1","2"]}'],
  ['POST /networks/fixed/connect', '{'],
  ['POST /networks/fixed/disconnect', {}],
  ['POST /networks/fixed/disconnect', { Container: 'member' }],
  ['POST /networks/host/disconnect', { Container: 'member' }],
  connect('settings', {}),
  connect('ingress', {}),
  connect('fixed', { MacAddress: 'x' }),
  connect('fixed', { DriverOpts: { 'com.docker.network.endpoint.sysctls': 'x' } }),
  connect('fixed', { Links: ['later:alias'] }),
  ...[
    { IPv4Address: 'x' },
    { IPv4Address: '192.0.2.1' },
    { IPv4Address: '10.79.0.1' },
    { IPv6Address: 'x' },
    { IPv6Address: 'fd00::1' },
    { LinkLocalIPs: ['x'] },
    { LinkLocalIPs: ['192.0.2.1'] },
  ].map((IPAMConfig) => connect('fixed', { IPAMConfig })),
];

export async function answersToNetworkRequests(engine: Engine): Promise<Seen> {
  await engine.must('POST /networks/create', { Name: 'fixed', IPAM: { Config: [{ Subnet: '10.79.0.0/24' }] } });
  await engine.must('POST /networks/create', { Name: 'settings', ConfigOnly: true });
  await engine.run('member', sleeper);
  const seen: Seen = {};
  for (const [request, body] of requests) {
    const name = `${request} ${JSON.stringify(body) ?? ''}`.trim();
    seen[name] = await engine.outcome(request, body);
    if (seen[name] === '201')
      await engine.must(`DELETE /networks/${encodeURIComponent((body as { Name: string }).Name)}`);
    if (seen[name] === '200' && request.endsWith('/connect'))
      await engine.must(request.replace('/connect', '/disconnect'), { Container: 'member' });
  }
  await engine.must('DELETE /containers/member?force=1');
  for (const name of ['fixed', 'settings']) await engine.must(`DELETE /networks/${name}`);
  return seen;
}

export async function links(engine: Engine): Promise<Seen> {
  const seen: Seen = {};
  const run = (words: string) => engine.docker(`run --detach --stop-signal KILL --name ${words} ubuntu sleep 1000`);
  const look = async (when: string, name: string, network: string): Promise<void> => {
    const shown = await engine.must(`GET /containers/${name}/json`);
    const listed = asList(await engine.must('GET /containers/json?all=1&filters={"name":["^target$"]}'));
    const addresses = await engine.docker(
      'inspect target -f',
      '{{range .NetworkSettings.Networks}}{{.IPAddress}} {{end}}',
    );
    const found = await engine.exec(name, 'ping -c1 -W1 alias');
    seen[when] = {
      ofHost: at(shown, 'HostConfig', 'Links'),
      ofEndpoint: at(shown, 'NetworkSettings', 'Networks', network, 'Links'),
      names: asList(at(listed[0], 'Names')).toSorted(),
      resolves: addresses.split(' ').some((address) => found.includes(`(${address})`)),
    };
  };
  await engine.docker('network create linked');
  await run('target');
  await engine.docker('network connect linked target');
  await run('old --link target:alias');
  await look('on the default network', 'old', 'bridge');
  await engine.docker('rm --force old');
  await run('new --network linked --link target:alias');
  await look('on another network', 'new', 'linked');
  await run('late');
  await engine.docker('network connect --link target:alias linked late');
  await look('after connect', 'late', 'linked');
  await engine.docker('restart late');
  await look('after a restart', 'late', 'linked');
  await engine.docker('network disconnect linked late');
  await engine.docker('network connect linked late');
  await look('after connect without the link', 'late', 'linked');
  await engine.docker('rm --force target new late');
  await engine.docker('network rm linked');
  return seen;
}
