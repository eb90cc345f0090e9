import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NetworkNamespace, Nftables } from '@skein/netlink';
import * as fc from 'fast-check';
import { silentLogger } from '../../../base/index.ts';
import { fingerprint } from '../../nftables/index.ts';
import { PortTable } from '../ports/port-table.ts';
import { type DispatchTable, difference, tableObjects } from './dispatch.ts';
import { answerTable } from './entrance-mark.ts';
import { clientTable, entranceTable, hostTable, ipv6ClientTable } from './tables.ts';

const path = `/run/skein-test-${process.pid}-dispatch`;
const services = fc
  .dictionary(
    fc.integer({ min: 1, max: 6 }).map((last) => `10.0.0.${last}`),
    fc
      .uniqueArray(fc.integer({ min: 10, max: 14 }), { maxLength: 4 })
      .map((all) => all.map((last) => `10.0.0.${last}`)),
  )
  .map((found) => new Map(Object.entries(found)));
const singlePorts = fc
  .uniqueArray(
    fc.tuple(fc.constantFrom('tcp' as const, 'udp' as const, 'sctp' as const), fc.integer({ min: 1, max: 4 })),
    {
      selector: ([protocol, port]) => `${protocol}-${port}`,
      maxLength: 4,
    },
  )
  .map((all) => all.map(([protocol, port]) => ({ protocol, publishedPort: port, targetPort: port + 8000 })));
const range = fc
  .tuple(
    fc.constantFrom('tcp' as const, 'udp' as const, 'sctp' as const),
    fc.constantFrom(0, 3, 16, 20),
    fc.constantFrom(0, -50),
  )
  .map(([protocol, length, shift]) =>
    Array.from({ length }, (_, index) => ({ protocol, publishedPort: 100 + index, targetPort: 100 + index + shift })),
  );
const ports = fc.tuple(singlePorts, range).map((both) => both.flat());
const returnPath = {
  interfaceName: 'eth0',
  subnet: '10.1.0.0/16',
  gatewayAddress: '172.18.0.7',
  ipv6: { subnet: 'fd00:1::/64', gatewayAddress: 'fd00:2::7' },
};
const ipv6 = (address: string): string =>
  `fd00:66::${address
    .split('.')
    .map(Number)
    .map((byte) => (byte + 1).toString(16))
    .join(':')}`;
const ipv6Entrance = {
  loadBalancerAddress: 'fd00:1::3',
  gatewayAddress: 'fd00:2::2',
  gatewaySubnet: 'fd00:2::/64',
};
const tables: fc.Arbitrary<DispatchTable> = fc.oneof(
  fc
    .tuple(services, fc.option(ports, { nil: undefined }))
    .map(([found, published]) =>
      ipv6ClientTable(
        'place',
        new Map([...found].map(([key, tasks]) => [ipv6(key), tasks.map(ipv6)])),
        published && { address: '10.1.0.7', ipv6Address: 'fd00:1::7', ports: published, returnPath },
      ),
    ),
  fc
    .tuple(services, fc.option(ports, { nil: undefined }), fc.subarray(['10.0.0.0/24', '10.2.0.0/16']))
    .map(([found, published, untracked]) =>
      clientTable('place', found, published && { address: '10.1.0.7', ports: published, returnPath }, untracked),
    ),
  fc.tuple(services, ports, fc.boolean()).map(([found, published, isOfIpv6]) => {
    const tasks = [...found.values()][0] ?? [];
    return entranceTable(
      {
        networkId: 'n',
        networkNamespace: 'place',
        ingressInterface: 'eth0',
        loadBalancerAddress: '10.0.0.3',
        gatewayAddress: '172.18.0.2',
        gatewaySubnet: '172.18.0.0/16',
      },
      new Map(published.map((port) => [`${port.protocol}-${port.publishedPort}`, isOfIpv6 ? tasks.map(ipv6) : tasks])),
      new Map(
        [...found.keys()].map((address) =>
          isOfIpv6 ? [ipv6(address), ['fd00:7::/64']] : [address, ['10.8.0.0/23', '172.18.0.0/16']],
        ),
      ),
      isOfIpv6 ? ipv6Entrance : undefined,
    );
  }),
  fc
    .integer({ min: 8, max: 30 })
    .map((length) => answerTable('skein', { ...returnPath, interfaceName: 'lo', subnet: `10.0.0.0/${length}` })),
  fc.tuple(ports, fc.boolean(), fc.boolean()).map(([published, isOfIpv6, isAtOneAddress]) => {
    const [address, hostAddress] = isOfIpv6 ? ['fd00:2::2', 'fd00:6::1'] : ['172.18.0.2', '127.0.0.1'];
    const more = { address, bridge: 'docker_gwbridge', ...(isAtOneAddress && { hostAddress }) };
    return hostTable(
      { family: isOfIpv6 ? 'ip6' : 'ip', name: 'skein-ports' },
      published.map((port) => ({ ...port, ...more })),
    );
  }),
);

test('the kernel lists each table as it was written, whether in one step or in several', async () => {
  using namespace = NetworkNamespace.create(path, { loopback: true });
  try {
    using nft = Nftables.open(namespace);
    await fc.assert(
      fc.property(tables, tables, (before, after) => {
        const table = { family: before.family, name: before.name };
        nft.replaceTable(table, tableObjects(before));
        assert.equal(fingerprint(nft.list(table)), fingerprint(tableObjects(before)));
        const steps = difference(before, after);
        if (steps === undefined || steps.length === 0) return;
        nft.run(steps);
        assert.equal(fingerprint(nft.list(table)), fingerprint(tableObjects(after)));
      }),
      { numRuns: 150 },
    );
  } finally {
    NetworkNamespace.delete(path);
  }
});

test('thousands of consecutive ports share a chain, from which the next daemon reads them', () => {
  using namespace = NetworkNamespace.create(path, { loopback: true });
  try {
    const name = { family: 'ip', name: 'skein-ports' } as const;
    const published = Array.from({ length: 4_000 }, (_, index) => {
      const publishedPort = 10_000 + index;
      const targetPort = index < 2_000 ? publishedPort : publishedPort + 7;
      return { protocol: 'udp', publishedPort, address: '172.18.0.2', targetPort } as const;
    });
    const publications = published.map((port) => ({ ...port, bridge: 'none' }));
    assert.deepEqual(
      [...hostTable(name, publications).branches.keys()],
      ['port-udp-10000-11999', 'port-udp-12000-13999'],
    );
    using first = new PortTable(namespace, name, silentLogger());
    first.apply(publications);
    using next = new PortTable(namespace, name, silentLogger());
    assert.deepEqual(next.inherited, published);
  } finally {
    NetworkNamespace.delete(path);
  }
});
