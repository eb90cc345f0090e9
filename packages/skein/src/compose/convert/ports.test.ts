import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parsePort } from '../read/short-syntax.ts';
import { addressLabels, portsOf } from './ports.ts';

const serviceOf = (ports: string[], labels: Record<string, string> = {}) => ({
  ports: ports.flatMap((text) => parsePort(text) ?? assert.fail(text)),
  deploy: { labels },
});

test("ports' addresses become labels", () => {
  const cases: [string[], number, Record<string, string>][] = [
    [['127.0.0.1:8080:80', '[::1]:8080:80', '443:443'], 2, { '8080': '127.0.0.1,::1' }],
    [['127.0.0.1:53:53', '127.0.0.1:53:53/udp'], 2, { '53': '127.0.0.1' }],
    [['53:53', '10.0.0.1:53:53/udp'], 2, { '53/udp': '10.0.0.1' }],
    [['127.0.0.1::80'], 1, { 'auto-80': '127.0.0.1' }],
    [['127.0.0.1:81-82:81-82'], 2, { '81': '127.0.0.1', '82': '127.0.0.1' }],
    [['[::]:80:80'], 1, { '80': '::' }],
    [['0.0.0.0:80:80'], 1, { '80': '0.0.0.0' }],
    [['0.0.0.0:80:80', '[::1]:80:80'], 1, { '80': '0.0.0.0,::1' }],
    [['0.0.0.0:80:80', '80:80'], 1, {}],
    [['0.0.0.0:80:80', '[::]:80:80'], 1, {}],
  ];
  for (const [ports, count, addresses] of cases) {
    const labels = Object.entries(addresses).map(([port, address]) => [`skein.publish.${port}.address`, address]);
    assert.deepEqual(addressLabels(serviceOf(ports)), Object.fromEntries(labels));
    assert.equal(portsOf(serviceOf(ports)).length, count, ports.join());
  }
});

test('a label chooses the addresses of a port for 0.0.0.0', () => {
  assert.deepEqual(addressLabels(serviceOf(['0.0.0.0:80:80'], { 'skein.publish.80.address': '10.0.0.0/8' })), {});
});

test('an address that a label or another port contradicts is an error', () => {
  const labelled = serviceOf(['127.0.0.1:80:80'], { 'skein.publish.80/tcp.address': '0.0.0.0' });
  assert.throws(() => addressLabels(labelled), /remove one of them/);
  assert.throws(() => addressLabels(serviceOf(['127.0.0.1:80:80', '10.0.0.1:80:81'])), /its own published port/);
});
