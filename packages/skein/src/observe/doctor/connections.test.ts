/** The checks of connections and DNS servers, on facts that were recorded on two lab hosts. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import type { DnsServerFacts, FailedConnections } from '../model/connection-facts.ts';
import type { HostFacts, Snapshot, TrafficFacts } from '../model/facts.ts';
import { reportOn } from './diagnose.ts';

const recorded = JSON.parse(readFileSync(new URL('./fixtures/two-nodes.json', import.meta.url), 'utf8')) as Snapshot;

/** @returns `subject: cause → remedy` of each finding, after a change of node1's facts. */
function said(
  change: Partial<HostFacts>,
  traffic: TrafficFacts[] = [],
  listening?: { address: string; port: number }[],
): string {
  const hosts = recorded.hosts.map((host, place) => ({
    ...host,
    containers: host.containers.map((each) => ({ ...each, unknownNames: [], ...(listening && { listening }) })),
    ...(place === 0 && change),
  }));
  const { findings } = reportOn([{ ...recorded, hosts, traffic }], ['names', 'traffic']);
  return findings.map(({ subject, cause, remedy }) => `${subject}: ${cause} → ${remedy}`).join('\n');
}

const failed = (change: Partial<FailedConnections>, skipped: string[] = []): Partial<HostFacts> => {
  const ends = { name: 'cache.1.x', service: 'cache', address: '198.51.100.7', port: 443 };
  const counts = { connected: 0, refused: 0, unreachable: 0, unanswered: 0, portless: 0 };
  const state = { quietMs: 0, isRecovered: false, isDenied: false };
  return { connections: { skipped, unrouted: [], failed: [{ ...ends, ...counts, ...state, ...change }] } };
};
const refusedFlow = (server: string, port: string): TrafficFacts[] => [
  {
    client: 'cache',
    server,
    ports: [port],
    attempts: 9,
    refusals: 9,
    unanswered: 0,
    retransmits: 0,
    retransmitShare: 0,
  },
];

test('the advice for a lack of local ports depends on who holds them', () => {
  const withPorts = (first: number, open: number, waiting: number): string =>
    said(failed({ portless: 9, localPorts: { first, last: 60_999, open, waiting } }));
  assert.match(withPorts(60_980, 20, 0), /none of its 20 local ports .*ip_local_port_range=32768 60999' cache$/);
  assert.match(withPorts(32_768, 5, 28_000), /tcp_tw_reuse=1' cache$/);
  assert.match(withPorts(32_768, 28_000, 5), /close its connections.*--force cache$/);
});

test('failures that are rare, over or expected make no finding', () => {
  assert.equal(said(failed({ refused: 9, name: 'scanner', service: '' }, ['scanner'])), '');
  assert.equal(said(failed({ refused: 4, connected: 100 })), '');
  assert.equal(said(failed({ refused: 50, connected: 1, isRecovered: true, quietMs: 10_000 })), '');
  assert.notEqual(said(failed({ refused: 50, quietMs: 10_000 })), '');
  assert.equal(said(failed({ refused: 50, quietMs: 45_000 })), '');
});

test('denials are not reported as refusals, even after the rule has changed', () => {
  assert.equal(said(failed({ refused: 9, isDenied: true }), refusedFlow('outside', '80/tcp')), '');
  const denied = [{ client: 'cache', server: '198.51.100.7', port: '443/tcp', network: '' }];
  assert.equal(
    said({ policy: { version: '', problems: [], denials: [], denied } }, refusedFlow('outside', '443/tcp')),
    '',
  );
});

test('"no program listens" needs the sockets of the server', () => {
  const cause = (address?: string, port = 0): string =>
    said({}, refusedFlow('web', '81/tcp'), address === undefined ? undefined : [{ address, port }]);
  assert.match(cause(), /: they are refused; possible causes: /);
  assert.match(cause('0.0.0.0', 82), /no program of web.\d listens on port 81, only on 82 →/);
  assert.match(cause('127.0.0.1', 81), /web.\d listens only on 127.0.0.1:81 →/);
  assert.match(cause('::', 81), /refused, although a program listens on port 81; possible causes: /);
});

test('each DNS server is judged by itself, while its trouble goes on', () => {
  const server = (
    address: string,
    counts: Partial<DnsServerFacts['counts']>,
    change: Partial<DnsServerFacts> = {},
  ) => ({
    ...{
      address,
      fromContainer: false,
      slowestMs: 3_000,
      slowPeriods: 2,
      failuresInRow: 0,
      quietMs: 0,
      isRecovered: true,
    },
    counts: { answered: 0, slow: 0, timeout: 0, unreachable: 0, servfail: 0, refused: 0, ...counts },
    ...change,
  });
  const about = (...dnsServers: DnsServerFacts[]): string => said({ dnsServers });
  const dead = server('192.0.2.1', { timeout: 9 }, { failuresInRow: 9, isRecovered: false });
  assert.match(about(dead), /^node1: no DNS server answers queries for outside names: .* 192.0.2.1, 9 timed out/);
  assert.match(about(dead, server('192.0.2.2', { answered: 9 })), /^node1: DNS server 192.0.2.1 fails: .*$/);
  assert.match(about(server('192.0.2.1', { answered: 20, servfail: 5 })), /fails: of the last 25 .* 5 got SERVFAIL/);
  assert.match(about(server('192.0.2.1', { slow: 9 })), /is slow: 192.0.2.1 took 0.5 to 3.0 s for 9 of/);
  assert.equal(about(server('192.0.2.1', { slow: 9 }, { slowPeriods: 1 })), '');
  assert.equal(about(server('192.0.2.1', { answered: 99, servfail: 5 })), '');
  assert.equal(about(server('192.0.2.1', { answered: 1, timeout: 50 }, { quietMs: 15_000 })), '');
});
