/** Adoption of maps. The earlier programs are compiled from the released commits. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { machine } from 'node:os';
import { test } from 'node:test';
import { attachToCgroup, BpfObject } from '@skein/netlink';
import { hostFormat } from '../../../base/state/index.ts';
import { TestCgroup } from '../testing.ts';
import { kernelName, mapLayout, mapNames } from './layout.ts';
import { balancedServices, ConnectPrograms } from './programs.ts';

/** Host format → digest of its layout. Add a row for each new format, and never change one. */
const layouts = new Map([[2, '1b190de807d3a979']]);
const file = './connect-time.bpf.c';
const source = readFileSync(new URL(file, import.meta.url), 'utf8');

/** The program of a release, with this tree's header. */
const released = (commit: string): string =>
  execFileSync('git', ['show', `${commit}:packages/skein/src/balancer/connect-time/connect-time.bpf.c`], {
    cwd: import.meta.dirname,
    encoding: 'utf8',
  }).replace('../../common/bpf.h', '../../../base/bpf.h');

/** These maps came later, and have entries of the same structs. An earlier daemon ignores them, so they need no new format. */
const addedMaps = ['callers'];

/** Covers the maps and the structs of their entries, without comments and white space. */
function digestOf(text: string): string {
  const declarations = text
    .replace(/\/\*.*?\*\//gs, '')
    .match(/^(struct (?!map )\w+ \{.*?^\}[^;]*|struct map \w[^;]*);/gms)
    ?.filter((declaration) => !addedMaps.some((name) => declaration.startsWith(`struct map ${name} `)));
  return createHash('sha256').update(String(declarations).replace(/\s/g, '')).digest('hex').slice(0, 16);
}

/** Attaches the program of another version, with an entry in each map. @returns the maps that still have it afterwards. */
function adoptedFrom(text: string): { adopted: string[]; readsServices: boolean } {
  const options = ['-target', 'bpf', '-mcpu=v3', '-O2', `-I/usr/include/${machine()}-linux-gnu`, '-x', 'c'];
  const object = new BpfObject(
    execFileSync('clang', [...options, '-c', '-', '-o', '-'], { input: text, cwd: import.meta.dirname }),
  );
  using cgroup = TestCgroup.create('layout');
  assert.ok(cgroup, 'the host has no cgroups of version 2');
  using opened = new DisposableStack();
  const maps = new Map(object.mapNames.map((name) => [name, opened.use(object.createMap(name))]));
  for (const map of maps.values()) map.set(new Uint8Array(map.spec.keySize), new Uint8Array(map.spec.valueSize));
  for (const [name, kind] of [
    ['skein_connect4', 'connect4'],
    ['skein_send4', 'sendmsg4'],
  ] as const)
    if (object.programNames.includes(name))
      attachToCgroup(cgroup.path, opened.use(object.loadProgram(name, maps, kind)), kind);
  const readsServices = balancedServices(cgroup.path).size > 0;
  using programs = ConnectPrograms.load(cgroup.path);
  return { adopted: mapNames.filter((name) => programs.maps[name].entries().length > 0), readsServices };
}

const swapped = source.replace('u32 connection_turn, datagram_turn;', 'u32 datagram_turn, connection_turn;');

test('a change of keys or values comes with a new host format and new names', () => {
  const digest = digestOf(source);
  assert.equal(digest, layouts.get(hostFormat), `raise hostFormat if the maps changed, and add its row: ${digest}`);
  const since = [...layouts].find(([, each]) => each === digest)?.[0];
  assert.equal(mapLayout, since, `set mapLayout to ${since}, and give the maps in ${file} that suffix`);
  assert.equal(digestOf(released('6ed207d')), layouts.get(2));
  assert.notEqual(digestOf(swapped), digest, 'the digest misses a change that keeps all sizes');
});

test('all maps of 6ed207d are adopted', () => {
  assert.deepEqual(adoptedFrom(released('6ed207d')), {
    adopted: mapNames.filter((name) => !addedMaps.includes(name)),
    readsServices: true,
  });
});

test('services and tasks of 1eadc96 are replaced, and its open connections are kept', () => {
  assert.deepEqual(adoptedFrom(released('1eadc96')), { adopted: ['connections'], readsServices: true });
});

test('maps of a later layout with the same sizes are neither adopted nor read', () => {
  const renamed = mapNames.map((name) => `#define ${kernelName(name)} ${kernelName(name, mapLayout + 1)}\n`);
  assert.deepEqual(adoptedFrom(renamed.join('') + swapped), { adopted: [], readsServices: false });
});
