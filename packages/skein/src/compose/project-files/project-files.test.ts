import assert from 'node:assert/strict';
import { chmodSync, rmSync, symlinkSync, truncateSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { treeLimits, unpackTree } from '../../base/archive/file-tree.ts';
import { sentTargets } from '../../base/containers/sent-files.ts';
import type { EngineClient, PathQuestion, ServiceSpec } from '../../base/engine-api/index.ts';
import { EngineError } from '../../base/engine-client/errors.ts';
import { serviceSpec } from '../convert/service.ts';
import type { ComposeFileObject } from '../read/schema.ts';
import { ProjectFolder } from '../testing.ts';
import { withProjectFiles } from './index.ts';
import type { NodeView } from './nodes.ts';

type State = NodeView['Paths'][string] | 'silent' | 'dockerd';

interface Swarm {
  /** Each node's state of all paths, or a function for it. */
  readonly nodes?: readonly (State | ((path: string) => State))[];
  readonly deployed?: readonly ServiceSpec[];
  readonly compose?: boolean;
  readonly manager?: 'old' | 'limits the role';
}

const files = { 'app.conf': 'one', 'site/index.html': 'hello', 'data/rows': 'precious', 'uploads/.gitkeep': '' };
const web = (...volumes: string[]): string => `web: {image: i, volumes: ${JSON.stringify(volumes)}}`;
const binding = (Name: string, Source: string, Target: string, ReadOnly = false): ServiceSpec => ({
  Name,
  TaskTemplate: { ContainerSpec: { Mounts: [{ Type: 'bind', Source, Target, ReadOnly }] } },
});

async function deploy(folder: ProjectFolder, services: string, swarm: Swarm = {}) {
  const { nodes = ['missing', 'missing'], deployed = [], compose = true, manager } = swarm;
  folder.write({ 'compose.yaml': `services: {${services}}` });
  const { stack } = await folder.load(['compose.yaml'], { compose });
  const post = async (_: string, { body: { Paths, Constraints } }: { body: PathQuestion }) => {
    if (manager === 'old') throw new EngineError(404, 'page not found');
    if (manager && Paths.length > 0) throw new EngineError(403, 'refused');
    const Nodes = nodes.map((node, index) => {
      const states = Paths.map((path) => [path, typeof node === 'string' ? node : node(path)] as const);
      const known = Object.fromEntries(states.filter(([, state]) => state !== 'silent' && state !== 'dockerd'));
      return {
        Name: `n${index + 1}`,
        Services: Object.keys(Constraints),
        TakesFiles: node !== 'dockerd',
        Paths: known,
      };
    });
    return { Nodes };
  };
  const client = { post, list: async () => deployed.map((Spec) => ({ Spec })) } as unknown as EngineClient;
  const lines: string[] = [];
  const result = await withProjectFiles(
    { client, reporter: { warn: (line) => void lines.push(line) } },
    stack,
    compose,
  );
  const spec = serviceSpec('app', 'web', result);
  const parts = Object.values<ComposeFileObject>(result.secrets).flatMap(({ data }) => data ?? []);
  const entries = () => unpackTree('', Buffer.concat(parts));
  const sent = sentTargets(spec.TaskTemplate?.ContainerSpec?.Labels);
  return { spec, sent, entries, secrets: result.secrets, said: lines.join('\n') };
}

test('the place of a mount follows from the file, the nodes and the deployed service', async () => {
  using folder = new ProjectFolder(files);
  const bound = [binding('app_web', `${folder.path}/site`, '/x', true)];
  const sent = [(await deploy(folder, web('./site:/x:ro'))).spec];
  const rows: [string, Swarm, 'travels' | 'stays', RegExp?][] = [
    ['./site:/x:ro', {}, 'travels', /^$/],
    ['./site:/x:ro', { nodes: ['filled', 'missing'] }, 'travels', /changes only with a deployment.*on n1 instead/],
    ['./site:/x:ro', { nodes: ['shared'] }, 'stays'],
    ['./site:/x:ro', { nodes: ['missing', 'dockerd'] }, 'travels'],
    ['./site:/x:ro', { nodes: ['filled', 'dockerd'] }, 'stays'],
    ['./site:/x:ro', { nodes: ['dockerd'] }, 'stays', /make sure that .*site is on n1/],
    ['./site:/x:ro', { manager: 'old' }, 'stays', /each node needs its own/],
    ['./site:/x:ro', { manager: 'limits the role', nodes: ['filled'] }, 'travels', /^$/],
    ['./site:/x:ro', { manager: 'limits the role', deployed: bound }, 'stays'],
    ['./site:/x:ro', { compose: false }, 'travels'],
    ['./site:/x:ro', { compose: false, nodes: ['filled', 'silent'] }, 'stays', /^$/],
    ['./site:/x:ro', { compose: false, nodes: ['filled'], deployed: sent }, 'travels', /^$/],
    ['./site:/x:ro', { deployed: bound, nodes: ['filled', 'missing'] }, 'stays', /--mount-rm \/x app_web/],
    ['./site:/x:ro', { deployed: bound, nodes: ['silent', 'missing'] }, 'stays'],
    ['./site:/x:ro', { deployed: bound, nodes: ['empty', 'missing'] }, 'travels'],
    ['./site:/x:ro,rslave', {}, 'stays'],
    [`${folder.path}/site:/x:ro`, {}, 'travels'],
    [`${folder.path}/site:/x:ro`, { nodes: ['filled', 'missing'], deployed: sent }, 'stays', /^$/],
    ['/etc/passwd:/x:ro', {}, 'stays'],
    ['./app.conf:/x', {}, 'travels', /read-only copy of \.\/app\.conf/],
    ['./app.conf:/x', { nodes: ['missing', 'filled'] }, 'stays', /^$/],
    ['./data:/x', { nodes: ['missing', 'filled'] }, 'stays', /^$/],
    ['./uploads:/x', {}, 'stays', /^$/],
    ['./new:/x', {}, 'stays', /^$/],
  ];
  for (const [mount, swarm, place, said = /^/] of rows) {
    const result = await deploy(folder, web(mount), swarm);
    const row = `${mount} ${JSON.stringify(swarm)}`;
    assert.equal(result.sent.length > 0 ? 'travels' : 'stays', place, row);
    assert.match(result.said, said, row);
  }
});

test('files that cannot travel, and are on no node, fail the deployment', async () => {
  using folder = new ProjectFolder({ ...files, 'acme.json': '', 'a.db': 'SQLite format 3\0', 'big/file': '' });
  truncateSync(join(folder.path, 'big/file'), 2 ** 40);
  for (let count = 0; count < treeLimits.entries; count++) folder.write({ [`many/${count}`]: '' });
  folder.write({ 'odd/a': '' });
  writeFileSync(Buffer.from(`${folder.path}/odd/\xff`, 'latin1'), '');
  const rows: [string, Swarm, RegExp][] = [
    ['./data:/x', {}, /add :ro.*\n {2}tar -C \S+data -cf - \. \| skein volume import --node n1 app_data\n/],
    ['./data:/x', { compose: false, nodes: ['empty'] }, /the mount is writable/],
    ['./data:/x', { nodes: ['silent', 'missing'] }, /--node n2 .*n1 could not be asked/s],
    ['./acme.json:/x', {}, /empty or a database/],
    ['./a.db:/x', {}, /empty or a database/],
    ['./big:/x:ro', {}, /larger than 4MiB.*"big:\/x:ro"/s],
    ['./many:/x:ro', {}, /more than 2000 files/],
    ['./odd:/x:ro', {}, /not UTF-8/],
  ];
  for (const [mount, swarm, error] of rows) await assert.rejects(deploy(folder, web(mount), swarm), error);
  assert.match((await deploy(folder, web('./big:/x:ro'), { nodes: ['filled'] })).said, /mounted from n1/);

  const deployed = [(await deploy(folder, web('./site:/x:ro'))).spec];
  await assert.rejects(deploy(folder, web('./site:/x:ro'), { deployed, manager: 'old' }), /cannot take it/);
  rmSync(join(folder.path, 'site'), { recursive: true });
  await assert.rejects(deploy(folder, web('./site:/x:ro'), { deployed }), /is missing here/);
});

test('a path that a service writes does not travel for its readers', async () => {
  using folder = new ProjectFolder(files);
  symlinkSync('data', join(folder.path, 'current'));
  const nodes = ['filled', 'missing'] as const;
  for (const source of ['./data', './data/rows', '.', './current']) {
    const reader = web(`${source}:/x:ro`);
    assert.deepEqual((await deploy(folder, `${reader}, db: {image: i, volumes: [./data:/d]}`, { nodes })).sent, []);
    const deployed = [binding('other_db', `${folder.path}/data`, '/d')];
    assert.deepEqual((await deploy(folder, reader, { nodes, deployed })).sent, []);
  }
  const twice = await deploy(folder, `${web('./app.conf:/x')}, db: {image: i, volumes: [./app.conf:/x]}`);
  assert.deepEqual([twice.sent, Object.keys(twice.secrets).length], [['/x'], 1]);
  const backup = 'web: {image: i, volumes: ["./data:/x:ro"], deploy: {labels: [skein.schedule=@daily]}}';
  assert.deepEqual((await deploy(folder, backup, { nodes })).sent, []);
});

test('another checkout does not leave the data of a relative path behind', async () => {
  using folder = new ProjectFolder(files);
  const nodes = [(path: string): State => (path.startsWith('/old') ? 'filled' : 'missing')];
  const error = /write \/old\/uploads in place of \.\/uploads/;
  const writer = binding('app_web', '/old/uploads', '/x');
  await assert.rejects(deploy(folder, web('./uploads:/x'), { nodes, deployed: [writer] }), error);
  await deploy(folder, web('./fresh:/x'), { nodes, deployed: [writer] });
  const reader = binding('app_web', '/old/uploads', '/x', true);
  const deployed = [reader, { ...writer, Name: 'other_db' }];
  await assert.rejects(deploy(folder, web('./uploads:/x:ro'), { nodes, deployed }), error);
  assert.deepEqual((await deploy(folder, web('./uploads:/x:ro'), { nodes, deployed: [reader] })).sent, ['/x']);
});

test('mounts inside a directory hide its files, and get their mount points', async () => {
  using folder = new ProjectFolder(files);
  const mounts = ['.:/app:ro', './data:/app/data', '/app/a/b', '/etc/passwd:/app/site/users:ro', '/app/uploads'];
  const { entries } = await deploy(folder, web(...mounts), { nodes: ['filled'] });
  assert.deepEqual(
    entries().map(({ path, contents }) => (contents ? path : `${path}/`)),
    ['./', 'app.conf', 'compose.yaml', 'data/', 'site/', 'site/index.html', 'uploads/', 'a/', 'a/b/', 'site/users'],
  );
});

test('times, the umask and the path of a checkout change no secret', async () => {
  using one = new ProjectFolder(files);
  using other = new ProjectFolder({ ...files, 'site/.DS_Store': 'x' });
  utimesSync(join(other.path, 'site/index.html'), 1, 1);
  chmodSync(join(other.path, 'site/index.html'), 0o664);
  const [first, second] = [await deploy(one, web('./site:/x:ro')), await deploy(other, web('./site/:/x/:ro'))];
  assert.deepEqual([second.spec, second.secrets], [first.spec, first.secrets]);
});
