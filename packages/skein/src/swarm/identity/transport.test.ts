import assert from 'node:assert/strict';
import { getEventListeners } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { performServerHandshake } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { createServer } from 'node:tls';
import { createClient } from '@connectrpc/connect';
import { silentLogger, systemClock } from '../../base/index.ts';
import { CA } from '../../base/swarmkit/gen/ca_pb.js';
import { eventually } from '../../base/testing.ts';
import { TestClock } from '../../base/time/testing-clock.ts';
import {
  type CertificateAuthority,
  createCertificateRequest,
  crossSignRoot,
  signNodeCertificate,
} from './certificates.ts';
import { connectManager, createRootCa, managerRole, NodeIdentity } from './index.ts';
import { connectTls } from './verified-session.ts';

async function makeIdentity(t: { after(action: () => void): void }, clock = systemClock) {
  const directory = mkdtempSync(join(tmpdir(), 'skein-identity-'));
  const authority = await createRootCa(clock.date());
  const subject = { organization: 'c', role: managerRole, nodeId: 'n' } as const;
  const identity = await NodeIdentity.issue(
    { directory, clock, logger: silentLogger() },
    authority,
    subject,
    7 * 86_400,
  );
  t.after(() => {
    identity[Symbol.dispose]();
    rmSync(directory, { recursive: true, force: true });
  });
  return identity;
}

/** Answers GetRootCACertificate with `message`, without ALPN. @returns the server's address. */
async function serveRoot(
  t: { after(action: () => void): void },
  { certificate, key }: { certificate: string; key: string },
  message: Buffer,
): Promise<string> {
  const server = createServer({ cert: certificate, key }, (socket) => {
    const session = performServerHandshake(socket);
    session.on('error', () => {});
    session.on('stream', (stream, headers) => {
      assert.equal(headers[':path'], '/docker.swarmkit.v1.CA/GetRootCACertificate');
      stream.on('error', () => {});
      stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true });
      stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }));
      const prefix = Buffer.alloc(5);
      prefix.writeUInt32BE(message.length, 1);
      stream.end(Buffer.concat([prefix, message]));
    });
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  t.after(() => server.close());
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test('the client connects to a server without ALPN, like dockerd 20.10 after it renewed its certificate', async (t) => {
  const { credentials } = await makeIdentity(t);
  const address = await serveRoot(t, credentials, Buffer.from([0x0a, 4, ...Buffer.from('root')]));
  using connection = connectManager(address, { rootCa: credentials.rootCa, serverName: managerRole });
  const response = await createClient(CA, connection.transport).getRootCACertificate({}, { timeoutMs: 5_000 });
  assert.equal(Buffer.from(response.certificate).toString(), 'root');
});

test('a joining node accepts no more than a megabyte from a server that it does not trust yet', async (t) => {
  const { credentials } = await makeIdentity(t);
  const address = await serveRoot(t, credentials, Buffer.alloc(1024 * 1024 + 1));
  using connection = connectManager(address, { rootCa: undefined, serverName: managerRole });
  const call = createClient(CA, connection.transport).getRootCACertificate({}, { timeoutMs: 5_000 });
  assert.equal(connection.error(await call.catch((thrown: unknown) => thrown)).code, 'ResourceExhausted');
});

test('a node that has missed the end of a rotation trusts a manager of the new root, and no stranger', async (t) => {
  const now = Date.now();
  const [old, next, strange] = [await createRootCa(now), await createRootCa(now), await createRootCa(now)];
  const issue = async (authority: CertificateAuthority) => {
    const { csr, key } = await createCertificateRequest();
    const subject = { organization: 'c', role: managerRole, nodeId: 'n' } as const;
    return { key, certificate: await signNodeCertificate(authority, csr, subject, 86_400, now) };
  };
  const client = await issue({ ...next, crossSigned: await crossSignRoot(old, next.certificate) });
  const call = async (authority: CertificateAuthority, security: object) => {
    const port = Number((await serveRoot(t, await issue(authority), Buffer.alloc(0))).split(':')[1]);
    const all = { rootCa: old.certificate, serverName: managerRole, ...security };
    (await connectTls({ host: '127.0.0.1', port }, all, t.signal)).destroy();
  };
  await call(next, { client });
  await call(old, { client });
  await assert.rejects(call(next, { client: await issue(old) }), /unknown authority/);
  await assert.rejects(call(strange, { client }), /unknown authority/);
});

test('a server with the wrong name or root in its certificate is refused', async (t) => {
  const { credentials } = await makeIdentity(t);
  const other = await makeIdentity(t);
  const server = createServer({ cert: credentials.certificate, key: credentials.key, ALPNProtocols: ['h2'] });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  t.after(() => server.close());
  const { port } = server.address() as AddressInfo;
  const attempts = [
    { rootCa: credentials.rootCa, serverName: 'not-the-name', text: /not-the-name/ },
    { rootCa: other.credentials.rootCa, serverName: managerRole, text: /certificate/ },
  ];
  for (const { text, ...security } of attempts) {
    using connection = connectManager(`127.0.0.1:${port}`, security);
    const call = createClient(CA, connection.transport).getRootCACertificate({}, { timeoutMs: 5_000 });
    const error = connection.error(await call.catch((thrown: unknown) => thrown));
    assert.equal(error.code, 'Unavailable', error.message);
    assert.match(error.message, text);
  }
});

test('a connection leaves nothing at the signal, whether it fails or not', async (t) => {
  const { credentials } = await makeIdentity(t);
  const address = await serveRoot(t, credentials, Buffer.alloc(1));
  const to = { host: '127.0.0.1', port: Number(address.split(':')[1]) };
  const { signal } = new AbortController();
  (await connectTls(to, { rootCa: credentials.rootCa, serverName: managerRole }, signal)).destroy();
  await assert.rejects(
    connectTls(to, { rootCa: credentials.rootCa, serverName: 'another' }, signal),
    /certificate is valid for .*, not another/,
  );
  await assert.rejects(connectTls({ ...to, port: 1 }, { rootCa: undefined, serverName: managerRole }, signal), {
    code: 'ECONNREFUSED',
  });
  await eventually('no listener is left', () => getEventListeners(signal, 'abort').length === 0);
});

test('renewal starts after half of the validity at the earliest, and is retried with growing pauses', async (t) => {
  const clock = new TestClock(Date.parse('2026-03-04T05:06:07Z'));
  const identity = await makeIdentity(t, clock);
  const { notBefore, notAfter } = identity.credentials;
  const asked: number[] = [];
  identity.startRenewal(() => {
    asked.push(clock.date());
    return [];
  });
  await clock.advanceAsync(notBefore + 0.5 * (notAfter - notBefore) - clock.date() - 1_000);
  assert.deepEqual(asked, []);
  await clock.advanceAsync(notBefore + 0.8 * (notAfter - notBefore) - clock.date());
  // Keys are generated on threads, so each step of the clock needs some real time.
  for (let turn = 0; asked.length < 4 && turn < 1_000; turn++) {
    await new Promise((resolve) => setTimeout(resolve, 2));
    await clock.advanceAsync(200);
  }
  // A fast machine makes more than four attempts.
  const pauses = asked.slice(1, 4).map((at, index) => at - (asked[index] ?? 0));
  assert.equal(pauses.length, 3, `attempts at ${asked}`);
  assert.ok(
    pauses.every((pause, index) => pause >= 1_000 * 2 ** index),
    `pauses ${pauses}`,
  );
});

test('connections with the same credentials parse the key once', async (t) => {
  const { credentials } = await makeIdentity(t);
  const [host = '', port] = (await serveRoot(t, credentials, Buffer.alloc(0))).split(':');
  let reads = 0;
  const client = {
    certificate: credentials.certificate,
    get key() {
      reads++;
      return credentials.key;
    },
  };
  const security = { rootCa: credentials.rootCa, serverName: managerRole, client };
  for (let round = 0; round < 2; round++)
    (await connectTls({ host, port: Number(port) }, security, t.signal)).destroy();
  assert.equal(reads, 1);
});
