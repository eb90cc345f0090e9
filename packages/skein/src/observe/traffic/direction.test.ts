import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isClient } from './direction.ts';
import { outside, partyOf } from './endpoints.ts';
import type { Way } from './history.ts';

const way = (toServer: boolean, ports: readonly number[]): Way => ({
  source: partyOf('web', 'node1'),
  destination: outside,
  networkId: 'gateway',
  network: 'docker_gwbridge',
  protocol: 'tcp',
  toServer,
  ports,
});
const asClient = way(true, [80, 443]);
const asServer = way(false, [8080]);
const lossTo = (port: number, connecting = false) => ({ port, connecting });

test('lost packets belong to the client also at ports that its way does not list', () => {
  assert.equal(isClient(lossTo(5432), [asClient, asServer]), true);
  assert.equal(isClient(lossTo(5432), [asClient]), true);
  assert.equal(isClient(lossTo(5432), []), true);
  assert.equal(isClient(lossTo(50_051), [way(true, [50_051]), asServer]), true);
  assert.equal(isClient(lossTo(50_051, true), [asServer]), true);
});

test('lost packets to the port of a client belong to the server', () => {
  assert.equal(isClient(lossTo(40_000), [asClient, asServer]), false);
  assert.equal(isClient(lossTo(40_000), []), false);
  assert.equal(isClient(lossTo(20_000), [asServer]), false, 'a router has chosen the port');
});
