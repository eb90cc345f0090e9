import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { test } from 'node:test';
import { connectTcpIn, NetworkNamespace, Nftables, tcpServerIn } from '@skein/netlink';
import { difference, tableObjects } from './dispatch.ts';
import { clientTable, ipv6ClientTable } from './tables.ts';

const port = 8000;
const families = [
  { family: 'IPv4', build: clientTable, virtualIp: '10.88.0.2', task: '10.88.0.11', flags: [] },
  { family: 'IPv6', build: ipv6ClientTable, virtualIp: 'fd00:88::2', task: 'fd00:88::11', flags: ['nodad'] },
];

for (const { family, build, virtualIp, task, flags } of families)
  test(`an open connection goes on while the last task of a container's networks drains (${family})`, async (context) => {
    using namespace = NetworkNamespace.temporary();
    const ip = (...words: string[]) =>
      execFileSync('nsenter', [`--net=/proc/${process.pid}/fd/${namespace.fd}`, 'ip', ...words]);
    ip('link', 'set', 'lo', 'up');
    for (const address of [virtualIp, task]) ip('address', 'add', address, 'dev', 'lo', ...flags);
    const server = await tcpServerIn(namespace, { address: task, port }, (accepted) => {
      context.after(() => accepted.destroy());
      accepted.pipe(accepted);
    });
    context.after(() => server.close());
    const serving = build('client', new Map([[virtualIp, [task]]]), undefined);
    using nft = Nftables.open(namespace);
    nft.replaceTable({ family: serving.family, name: serving.name }, tableObjects(serving));
    const connection = await connectTcpIn(namespace, { address: virtualIp, port, timeoutMs: 5_000 });
    context.after(() => connection.destroy());

    const steps = difference(serving, build('client', new Map([[virtualIp, []]]), undefined));
    assert.ok(steps);
    nft.run(steps);
    connection.write('still here');
    const [answer] = await once(connection, 'data', { signal: AbortSignal.timeout(5_000) });
    assert.equal(String(answer), 'still here');
  });
