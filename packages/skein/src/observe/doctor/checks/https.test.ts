import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import type { HttpsCertificate } from '../../../base/engine-api/index.ts';
import type { PublicNameFacts, Snapshot } from '../../model/facts.ts';
import { reportOn } from '../diagnose.ts';

const recorded = JSON.parse(readFileSync(new URL('../fixtures/two-nodes.json', import.meta.url), 'utf8')) as Snapshot;
const valid: HttpsCertificate = {
  ...{ Source: 'authority', State: 'valid', Issuer: '', Expires: '2030-01-10T00:00:00Z' },
  ...{ IsOrdering: false, NextOrder: '', Error: '', Failed: '' },
};

function said(certificate: Partial<HttpsCertificate>, name: Partial<PublicNameFacts> = {}): string {
  const route = { Name: 'a.example', Path: '', Port: 80, Service: 'web', ServiceID: '', Stack: '', Problem: '' };
  const Routes = [{ ...route, Certificate: { ...valid, ...certificate } }];
  const names = [{ name: 'a.example', isUnknown: false, addresses: [], ...name }];
  const https = { status: { Time: '2030-01-01T00:00:00Z', Routes, Nodes: [] }, names };
  const { verdict, findings } = reportOn([{ ...recorded, https }], ['https']);
  return [
    verdict,
    ...findings.map(
      ({ subject, seen, because }) => `${subject}${seen ? `: ${seen}` : ''}${because ? `, because ${because}` : ''}`,
    ),
  ].join('; ');
}

test('the check runs only in a swarm with the label', () => {
  assert.equal(reportOn([recorded]).checks.includes('https'), false);
  assert.equal(said({}), 'pass');
});

test('certificates are reported before they end', () => {
  assert.match(said({ Source: 'secret' }), /^warn; the certificate of a.example expires at 2030-01-10/);
  assert.equal(said({ Source: 'secret', Expires: '2030-02-01T00:00:00Z' }), 'pass');
  assert.match(said({ Error: 'it refuses' }), /^warn; .* was not renewed, .*: it refuses$/);
  assert.equal(
    said({ State: 'expired', Error: 'it refuses' }),
    'fail; a.example has an expired certificate: it refuses',
  );
  assert.match(said({ State: 'missing', IsOrdering: true }), /^pass; a.example has no certificate: the order/);
});

test('a DNS server that does not answer is not a missing record', () => {
  assert.match(said({}, { isUnknown: true }), /^warn; this manager's DNS server has no address for a.example$/);
  assert.match(said({}, { lookupError: 'ETIMEOUT' }), /^unknown; the DNS records of HTTPS were not checked/);
});

test('an address that does not answer gets no cause that nothing proves', () => {
  const visit = (result: object, address = '192.0.2.9') => said({}, { addresses: [{ address, ...result }] });
  assert.equal(
    visit({ httpsError: 'ETIMEDOUT' }),
    'warn; this manager does not reach port 443 of 192.0.2.9, an address of a.example: the connection ended with ETIMEDOUT',
  );
  assert.match(
    visit({ otherServer: 'status 404 of nginx' }),
    /^warn; .* another server answers in place of the proxy: .* of nginx$/,
  );
  assert.match(visit({ httpError: 'ENETUNREACH' }, '2001:db8::1'), /^pass; .* because it has no IPv6$/);
});
