import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { SkeinError } from '../../../base/index.ts';
import { defaultSettings, parseConfig, privilegesOf, requireGranted, upgraded, withSettings } from './config.ts';

const parse = (members: object) =>
  parseConfig(
    Buffer.from(JSON.stringify({ interface: { socket: 'a.sock', types: ['docker.volumedriver/1.0'] }, ...members })),
  );
const variable = (name: string, value: string) => ({ name, value, settable: ['value'] });
const state = (source: string) => ({ name: 'state', source, destination: '/state', settable: ['source'] });
const pluginOf = (Config: ReturnType<typeof parse>) => ({
  Config,
  Enabled: false,
  Id: '',
  Name: '',
  Settings: defaultSettings(Config),
});

test('any config is read, or refused with a reason', async () => {
  const keys = fc.constantFrom('Env', 'args', 'linux', 'MOUNTS', 'network', 'user', 'entrypoint', 'interface');
  const holds = (members: object): void => {
    try {
      const config = parse(members);
      assert.deepEqual(parseConfig(Buffer.from(JSON.stringify(config))), config);
      requireGranted(config, privilegesOf(config).reverse());
    } catch (error) {
      if (!(error instanceof SkeinError) || /privileges/.test(error.message)) throw error;
    }
  };
  await fc.assert(fc.property(fc.dictionary(keys, fc.jsonValue({ maxDepth: 2 }), { maxKeys: 2 }), holds));
});

test('other kinds of plugins, and a socket outside of its directory, are refused', () => {
  for (const type of ['docker.csinode/1.0', 'docker.logdriver/1.0'])
    assert.throws(() => parse({ interface: { socket: 'a.sock', types: [type] } }), {
      message: `Skein runs volume plugins only (docker.volumedriver/1.0), but this one is of the type ${type}`,
    });
  assert.throws(
    () => parse({ interface: { socket: '../a', types: ['docker.volumedriver/1.0'] } }),
    /invalid interface/,
  );
});

test('a plugin gets no privilege that the user has not seen', () => {
  const granted = privilegesOf(parse({ mounts: [state('/srv')] }));
  for (const members of [{ mounts: [state('/')] }, { mounts: [state('/srv')], pidhost: true }])
    assert.throws(() => requireGranted(parse(members), granted), /incorrect privileges/);
});

test('an upgrade keeps what the user has set, and takes the new defaults of the rest', () => {
  const first = pluginOf(
    parse({ env: [variable('KEY', ''), variable('OLD', '1'), variable('MODE', 'a')], mounts: [state('/a')] }),
  );
  const set = withSettings(first, ['KEY=x=y', 'state.source=/srv']);
  const next = parse({
    env: [variable('MODE', 'b'), variable('KEY', ''), variable('NEW', '2')],
    mounts: [state('/b')],
  });
  const { Settings, Config } = upgraded(set, next);
  assert.deepEqual(Settings.Env, ['MODE=b', 'KEY=x=y', 'NEW=2']);
  assert.deepEqual([Settings.Mounts[0]?.Source, Config.Mounts?.[0]?.Source], ['/srv', '/srv']);
  assert.throws(() => withSettings(first, ['KEY=1', 'state.type=x']), /"state.type" is not settable: use KEY, OLD/);
  assert.deepEqual(first.Settings.Env, ['KEY=', 'OLD=1', 'MODE=a']);
});
