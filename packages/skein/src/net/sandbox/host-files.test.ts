import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { hostNetworkFiles, isolatedFiles, sandboxFiles } from './host-files.ts';

const resolver = { nameservers: ['192.0.2.53'], search: ['example.com'], options: [] };
const settings = { ExtraHosts: ['host.docker.internal:host-gateway', 'six:fd00::5'] };
const options = { settings, resolver, hostGateway: () => '172.17.0.1' };
const extra = '172.17.0.1\thost.docker.internal\nfd00::5\tsix\n';

test("a container with a network uses Skein's DNS, and its hosts file has its own name and the user's entries", () => {
  const { hosts, resolvConf } = sandboxFiles('web', ['10.0.1.3'], options);
  assert.equal(resolvConf, 'search example.com\nnameserver 127.0.0.11\noptions ndots:0\n');
  assert.ok(hosts.endsWith(`${extra}10.0.1.3\tweb\n`), hosts);
});

test("a container in the host's network uses the host's hosts file and DNS servers, unless the user sets others", () => {
  const { hosts, resolvConf } = hostNetworkFiles(options);
  assert.equal(hosts, readFileSync('/etc/hosts', 'utf8') + extra);
  assert.equal(resolvConf, 'search example.com\nnameserver 192.0.2.53\n');
  const own = hostNetworkFiles({ ...options, settings: { Dns: ['9.9.9.9'], DnsSearch: ['test'] } });
  assert.equal(own.resolvConf, 'search test\nnameserver 9.9.9.9\n');
});

test('the hosts file of a container without a network only has local names', () => {
  const { hosts, resolvConf } = isolatedFiles('web', { ...options, settings: {} });
  assert.match(hosts, /^127\.0\.0\.1\tlocalhost$/m);
  assert.doesNotMatch(hosts, /web/);
  assert.equal(resolvConf, 'search example.com\nnameserver 192.0.2.53\n');
});

test('an extra host without a name or an address is rejected', () => {
  for (const entry of ['web', ':10.0.0.1', 'web:']) {
    const broken = { ...options, settings: { ExtraHosts: [entry] } };
    assert.throws(() => sandboxFiles('web', [], broken), { message: `invalid extra host "${entry}"` });
  }
});
