import assert from 'node:assert/strict';
import { test } from 'node:test';
import { stackLabel } from '../../../../base/policy/index.ts';
import type { ServiceSpec } from '../../../../base/swarmkit/gen/specs_pb.js';
import { partOf } from '../../../../base/testing.ts';
import type { Inventory, NodeVolume } from '../../../rpc/index.ts';
import { isHidden, slotMountsOf } from '../../../spec/index.ts';
import { DeployingSwarm, nodeIds } from '../../testing/deploying-swarm.ts';
import { constrain, label, withVolumes } from '../../testing/volume-specs.ts';
import { conflictsOf, missingExternals, optionWarnings } from './conflicts.ts';

type Texts = Record<string, string>;
const own = { [stackLabel]: 'shop' };
const server = { type: 'nfs', device: ':/x', o: 'addr=a' };
const disk = { type: 'none', device: '/disk', o: 'bind' };

const declaring = (options: Texts, name = '', labels: Texts = {}): ServiceSpec =>
  withVolumes('db', ['data'], {
    mount: { volumeOptions: { labels: { ...own, ...labels }, driverConfig: { name, options } } },
    change: constrain('node.id==n1'),
  });

/** Only n1 has volumes. */
const having = (...copies: Partial<NodeVolume>[]): Map<string, Inventory> => {
  const volumes = copies.map((copy) => partOf<NodeVolume>({ name: 'data', kind: 'local', options: {}, ...copy }));
  return new Map(nodeIds.map((id) => [id, partOf<Inventory>({ volumes: id === 'n1' ? volumes : [] })]));
};

const conflicts = (swarm: DeployingSwarm, spec: ServiceSpec, copy: Partial<NodeVolume>): string =>
  swarm.store.view((tx) => conflictsOf(tx, spec, having(copy))).join('\n');

test('the remedy for other options removes a volume only if its files are elsewhere, and stay the same', async () => {
  await using swarm = await DeployingSwarm.start();
  const remedy = (kind: NodeVolume['kind'], options: Texts, wanted: Texts) =>
    /volume rm|cp -a|use the name NEW/.exec(conflicts(swarm, declaring(wanted), { kind, options }))?.[0];
  assert.equal(remedy('free', server, server), undefined);
  assert.equal(remedy('free', server, { ...server, o: 'addr=a,soft' }), 'volume rm');
  assert.equal(remedy('free', server, { ...server, o: 'addr=b' }), 'cp -a');
  assert.equal(remedy('free', server, { ...server, device: ':/y' }), 'cp -a');
  assert.equal(remedy('local', {}, server), 'cp -a');
  assert.equal(remedy('mounted', disk, { ...disk, o: 'bind,noexec' }), 'use the name NEW');
});

test('a conflict names the field and both values, but no password', async () => {
  await using swarm = await DeployingSwarm.start();
  const said = (spec: ServiceSpec, copy: Partial<NodeVolume>) => conflicts(swarm, spec, copy);
  assert.match(said(declaring({ ...disk, device: '/b' }), { options: disk }), /device is "\/disk", not "\/b"/);
  assert.match(said(declaring({}, 'rclone'), {}), /driver is local, not rclone/);
  assert.equal(said(declaring({}, 'rclone'), { plugin: 'rclone:latest' }), '');
  const login = (secret: string) => ({ o: `password=${secret}`, 'access-key': secret });
  const text = said(declaring(login('new-one')), { options: login('old-one') });
  assert.match(text, /driver_opts\.access-key .* driver_opts\.o /);
  assert.doesNotMatch(text, /-one/);
});

test("a file without options takes a user's volume, but not the one to which its stack gave some", async () => {
  await using swarm = await DeployingSwarm.start();
  for (const driver of ['', 'local']) assert.equal(conflicts(swarm, declaring({}, driver), { options: disk }), '');
  assert.match(conflicts(swarm, declaring({}), { options: disk, labels: own }), /device is "\/disk", not unset/);
  const labelled = declaring({}, '', { backup: 'daily' });
  assert.equal(conflicts(swarm, labelled, { labels: own }), '');
  assert.match(conflicts(swarm, labelled, { labels: {} }), /cannot get the label backup="daily"/);
});

test('a mismatch that a service has already only warns', async () => {
  await using swarm = await DeployingSwarm.start();
  swarm.control.createService(declaring(disk));
  assert.equal(conflicts(swarm, declaring(disk), {}), '');
  assert.match(
    swarm.store.view((tx) => optionWarnings(tx, declaring(disk), having({}))).join(),
    /^WARNING: volume data/,
  );
  assert.match(conflicts(swarm, declaring({}), { options: disk }), /not unset/);
});

test('an external volume has to exist, unless a node cannot tell', async () => {
  await using swarm = await DeployingSwarm.start();
  const spec = withVolumes('db', ['data'], { mount: { volumeOptions: {} }, change: label(stackLabel, 'shop') });
  const missing = (answers: Map<string, Inventory>) => swarm.store.view((tx) => missingExternals(tx, spec, answers));
  assert.match(missing(having()).join(), /volume data is declared as external, but no node has it/);
  assert.deepEqual([missing(having({})), missing(new Map())], [[], []]);
});

const anonymous = (id: string, version = '0') => ({
  name: 'db.1.x',
  labels: { 'skein.slot': `${id}.1`, 'skein.slot.target': '/0', 'skein.slot.version': version },
});

test("a new mount may not hide the files in an image's volume", async () => {
  await using swarm = await DeployingSwarm.start();
  const copy = anonymous(swarm.control.createService(withVolumes('db', [])).id);
  const next = withVolumes('db', ['data']);
  assert.match(conflicts(swarm, next, copy), /without the files in \/0.*source=db\.1\.x,target=\/0.*leave=\/0$/);
  assert.equal(conflicts(swarm, next, { ...copy, isEmpty: true }), '');
  assert.equal(conflicts(swarm, withVolumes('db', ['db.1.x']), copy), '');
  assert.equal(
    conflicts(swarm, withVolumes('db', ['data'], { change: label('skein.volumes.leave', '/0/') }), copy),
    '',
  );
});

test('an image hides a volume that it does not declare, except in a rollback, or if the slot had left it', () => {
  const next = slotMountsOf('id', 5n, withVolumes('db', []));
  assert.equal(isHidden(anonymous('id'), next, ['/']), true);
  assert.equal(isHidden(anonymous('id'), next, ['0/']), false);
  assert.equal(isHidden(anonymous('id'), slotMountsOf('id', 5n, withVolumes('db', [''])), []), false);
  for (const volume of [anonymous('id', '6'), anonymous('id', ''), anonymous('other')])
    assert.equal(isHidden(volume, next, []), false);
});
