import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { NodeSchema } from '../../../../base/swarmkit/gen/objects_pb.js';
import { NodeRole } from '../../../../base/swarmkit/gen/types_pb.js';
import { checkCanManage, checkJoinMetadata, joinMetadata, managerPlugins } from './requirements.ts';

/** @param version '' for a node of an earlier release. */
function node(version: string, role = NodeRole.MANAGER) {
  const versions = version ? [`etcd-${version.split('.', 2).join('.')}`, `etcd-${version}`] : [];
  const plugins = ['manager', 'etcd', ...versions].map((name) => ({ type: 'Skein', name }));
  const description = { hostname: 'new', engine: { plugins } };
  return create(NodeSchema, { role, description, ...(role === NodeRole.MANAGER && { managerStatus: {} }) });
}

test('a new manager needs the etcd of the oldest manager, or the next one', () => {
  const cases: [version: string, managers: string[], needed?: string][] = [
    ['3.4', ['3.5'], '3.5'],
    ['3.6', ['3.5', '3.4'], '3.4'],
    ['3.9', ['3.10'], '3.10'],
    ['3.5', ['3.4']],
    ['3.4', ['3.5', '3.4']],
    ['3.4', ['3.5', '']],
    ['', ['3.5']],
  ];
  for (const [version, managers, needed] of cases) {
    const nodes = [...managers.map((each) => node(each)), node('3.3', NodeRole.WORKER)];
    const metadata = new Headers({ 'skein-host': 'new', 'skein-etcd': 'yes', 'skein-etcd-release': version });
    const message = `new has etcd ${version}, which cannot join managers with etcd ${needed}: install etcd ${needed} there, or keep it a worker`;
    for (const check of [
      () => checkJoinMetadata(metadata, nodes),
      () => checkCanManage(node(version, NodeRole.WORKER), nodes),
    ])
      if (needed) assert.throws(check, { code: 'FailedPrecondition', message });
      else assert.doesNotThrow(check);
  }
});

test('etcd 3.6 shares no swarm with a release of 3.5 that stores voters as learners', () => {
  const cases: [version: string, managers: string[], refusal?: RegExp][] = [
    ['3.6.4', ['3.5.26', '3.5.16'], /etcd 3\.5\.16: install etcd 3\.5\.26 or a later 3\.5 there, or on all managers,/],
    ['3.6', ['', '3.5.9'], /managers with etcd 3\.5\.9:/],
    ['3.5.16', ['3.5.26', '3.6.4'], /etcd 3\.6\.4: install etcd 3\.5\.26 or a later 3\.5 there, or keep/],
    ['3.4.23', ['3.5.16'], /managers with etcd 3\.5: install etcd 3\.5 there/],
    ['3.6.4', ['3.5.26', '3.5.100']],
    ['3.6.4', ['3.5']],
    ['3.5.26', ['3.5.16']],
    ['3.5.16', ['3.4.23', '3.5.16']],
  ];
  for (const [version, managers, refusal] of cases) {
    const nodes = managers.map((each) => node(each));
    const metadata = new Headers({ 'skein-host': 'new', 'skein-etcd': 'yes', 'skein-etcd-release': version });
    for (const check of [
      () => checkJoinMetadata(metadata, nodes),
      () => checkCanManage(node(version, NodeRole.WORKER), nodes),
    ])
      if (refusal) assert.throws(check, refusal);
      else assert.doesNotThrow(check);
  }
});

test('a host tells the version of its etcd', () => {
  const { 'skein-etcd-release': release } = joinMetadata();
  assert.ok(execFileSync('etcd', ['--version'], { encoding: 'utf8' }).startsWith(`etcd Version: ${release}\n`));
  const names = managerPlugins().map(({ name }) => name);
  assert.equal(names.at(-1), `etcd-${release}`);
});
