import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { silentLogger } from '../../base/index.ts';
import { Connections } from './connections.ts';
import type { StandaloneRecord } from './record.ts';
import { Register } from './register.ts';

const defaultId = 'd'.repeat(64);
const any = { aliases: [], ipv4Address: '', mac: '' };

function openRegister(t: TestContext): Register {
  const directory = mkdtempSync(join(tmpdir(), 'skein-connections-'));
  t.after(() => rmSync(directory, { recursive: true, force: true }));
  return new Register(join(directory, 'containers'), silentLogger());
}

const recordOn = (networks: StandaloneRecord['networks']): StandaloneRecord => ({
  containerId: 'c'.repeat(64),
  name: 'web',
  hostname: 'web',
  mode: { kind: 'own' },
  networks,
  stopped: false,
});

test('the name and the ID of the default network mean the same network, even before it exists', async (t) => {
  const register = openRegister(t);
  const connections = new Connections({
    announce: () => undefined,
    register,
    network: {
      nodeNetworks: () => [],
      canonicalNetwork: (target) => (target === defaultId ? 'bridge' : target),
      isUp: () => false,
    },
    networking: { release: () => undefined },
    starter: { updateNetwork: async () => undefined },
  });
  for (const [first, second] of [
    ['bridge', defaultId],
    [defaultId, 'bridge'],
  ] as const) {
    const record = recordOn([]);
    await connections.connect(record, first, any);
    await assert.rejects(connections.connect(record, second, any), {
      message: 'endpoint with name web already exists in network bridge',
    });
    await connections.disconnect(record, second);
    assert.deepEqual(record.networks, []);
  }
});

test("a running container is disconnected from the swarm's networks, and stays on the others", async (t) => {
  const flags = { internal: false, encrypted: false, ingress: false, attachable: true };
  const network = { id: 'n', name: 'shared', subnets: [], labels: {}, options: {}, ...flags };
  const attachment = { id: 'a', network, address: '10.0.1.5/24' };
  const place = (networkName: string) => ({ target: networkName, networkId: '', networkName, request: any });
  const shared = { ...place('shared'), attachment };
  const updates: string[][] = [];
  const released: string[] = [];
  const connections = new Connections({
    announce: () => undefined,
    register: openRegister(t),
    network: { nodeNetworks: () => [], canonicalNetwork: (target) => target, isUp: () => true },
    networking: { release: ({ networkName }) => released.push(networkName) },
    starter: {
      updateNetwork: async ({ networks }) => {
        updates.push(networks.map(({ target }) => target));
      },
    },
  });
  for (const networks of [[place('bridge'), shared], [place('bridge')]]) {
    const record = recordOn(networks);
    await connections.leaveSwarm(record);
    assert.deepEqual(record.networks, [place('bridge')]);
  }
  assert.deepEqual([updates, released], [[['bridge']], ['shared']]);
});
