/**
 * Skein and dockerd get the same seeded commands, each with a plugin that counts its users, fails, restarts and answers
 * loosely. The commands' results, the data that containers see, and the plugin's calls are equal, except for `differences`.
 */
import assert from 'node:assert/strict';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { randomInteger } from '../../packages/gossip/src/runtime/random.ts';
import { seededRandom } from '../../packages/gossip/src/simulation/index.ts';
import { testSeed } from '../../packages/skein/src/base/testing.ts';
import { type CountingPlugin, styles } from '../../packages/skein/src/runtime/container/testing/counting-plugin.ts';
import { Cluster, eventually } from '../support/cluster.ts';
import { startCountingPlugin } from '../support/counting-plugin.ts';
import { Engines } from '../support/engines.ts';

/** The rows of the guide's table. */
const differences = {
  questions: '`Activate`, `Capabilities`, `Get`, `List` and `Path`',
  shared: 'a second container with the same volume',
  failedUnmount: '`Unmount` fails',
  lostMount: "the plugin's mount has ended with the plugin",
  bare: '`Mount` names a directory on which nothing is mounted any more',
  foundVolume: 'a command creates a volume that the plugin already has',
  lostVolume: 'a container names no driver, and the plugin has lost its volume',
} as const;
type Difference = keyof typeof differences;

const steps = 150;
const names = ['one', 'two', 'three'];
const idle = '--network none --stop-signal SIGKILL';

interface Side {
  readonly plugin: CountingPlugin;
  /** @returns the output, or `fails`. Messages differ. */
  docker(command: string, ...more: string[]): Promise<string>;
}
interface Seen {
  readonly result: unknown;
  readonly calls: string[];
}

test('the reference names the same differences', () => {
  const guide = readFileSync(resolve(import.meta.dirname, '../../docs/reference/plugins.md'), 'utf8');
  const [, table = ''] = /## Differences from Docker.*?\|---\|\n(.*?)(\n\n|$)/s.exec(guide) ?? [];
  assert.deepEqual(
    table
      .trim()
      .split('\n')
      .map((row) => row.split(' | ')[0]?.slice(2)),
    Object.values(differences),
  );
});

test('a plugin gets the same calls from Skein and dockerd', { timeout: 1_500_000 }, async (context) => {
  const random = seededRandom(testSeed());
  const pick = <T>(all: readonly T[]): T => all[randomInteger(random, all.length)] as T;
  await using cluster = await Cluster.start('plugin-seeds', 2, { daemons: false });
  cluster.skipFinalChecks();
  const engines = new Engines(cluster, ['skeind', 'dockerd'], pick(['26.1', '28'] as const));
  const [scope, inner] = [pick(['local', 'global']), pick(['', 'files'])];
  using plugins = new DisposableStack();
  const story: string[] = [];
  const sides: Side[] = [];
  for (const host of engines.hosts) {
    const plugin = Object.assign(plugins.use(await startCountingPlugin(cluster, host)), { scope, inner });
    await engines.start(host);
    const docker = async (command: string, ...more: string[]): Promise<string> => {
      const { exitCode, stdout, stderr } = await cluster.runAsync(host, [...engines.docker(host, command), ...more]);
      story.push(`  ${engines.kind(host)}: ${[command, ...more].join(' ')} ${stderr.trim()}`);
      return exitCode === 0 ? stdout.trim() : 'fails';
    };
    sides.push({ plugin, docker });
  }
  await cluster.importUbuntu(engines.hosts, (host) => engines.docker(host, []));
  const [skein = assert.fail()] = sides;

  const met = new Map<Difference, number>();
  const meet = (difference: Difference): void => void met.set(difference, (met.get(difference) ?? 0) + 1);
  const masked = (text: string): string => text.replace(/[0-9a-f]{64}/g, 'ID');
  const observe = async (act: (side: Side) => unknown): Promise<[ours: Seen, theirs: Seen]> => {
    const seen = sides.map(async (side) => {
      const result = JSON.parse(masked(JSON.stringify((await act(side)) ?? null)));
      const calls = side.plugin.take('Create', 'Remove', 'Mount', 'Unmount');
      if (calls.some(({ isShared }) => isShared)) meet('shared');
      // Skein makes none of these, so they count if it does.
      const compared = calls.filter(({ isShared }) => side === skein || !isShared);
      return {
        result,
        calls: compared.map((call) => masked(`${call.method} ${call.name} ${JSON.stringify(call.options)}`)),
      };
    });
    return (await Promise.all(seen)) as [Seen, Seen];
  };
  /** @returns whether the command has worked. */
  const same = async (act: (side: Side) => unknown): Promise<boolean> => {
    const [ours, theirs] = await observe(act);
    assert.deepEqual(ours, theirs);
    return ours.result !== 'fails';
  };
  const during = (method: string, act: (side: Side) => unknown) => async (side: Side) => {
    side.plugin.failing.add(method);
    const result = await act(side);
    side.plugin.failing.delete(method);
    return result;
  };

  /** Running containers, with their volumes. */
  const running = new Map<string, string>();
  const isFree = (name: string): boolean => ![...running.values()].includes(name);
  const has = (name: string): boolean => skein.plugin.volumes().includes(name);
  let count = 0;
  /** The image has /mnt, so both engines look whether the volume has to be filled. */
  const mountOf = (name: string): [flags: string, target: string] => {
    const target = pick(['/data', '/mnt']);
    const forms = [
      `--volume-driver far -v ${name}:${target}`,
      `--mount src=${name},dst=${target},volume-driver=far,volume-opt=size=${count}`,
      `--mount src=${name},dst=${target},volume-driver=far,volume-nocopy`,
      ...(has(name) ? [`-v ${name}:${target}`] : []),
    ];
    return [pick(forms), target];
  };
  const append = (target: string): string => `echo ${count} >>${target}/log; cat ${target}/log`;
  const run = (name: string) => {
    const [flags, target] = mountOf(name);
    return ({ docker }: Side) => docker(`run --rm ${idle} ${flags} ubuntu sh -c`, append(target));
  };
  const look = (name: string) => (side: Side) => side.docker(`run --rm ${idle} -v ${name}:/data ubuntu ls /data`);
  const start = async (name: string): Promise<void> => {
    const [container, flags] = [`c${count}`, `--volume-driver far -v ${name}:/data`];
    assert.ok(await same(({ docker }) => docker(`run -d --name ${container} ${idle} ${flags} ubuntu sleep infinity`)));
    running.set(container, name);
  };
  const removeAll = async ({ docker }: Side): Promise<void> => {
    for (const container of running.keys()) await docker(`rm -f ${container}`);
  };
  const stopAll = async (): Promise<void> => {
    await same(removeAll);
    running.clear();
  };
  /** As an operator would after such a fault. */
  const restartPlugins = () => observe(({ plugin }) => plugin.forget({ losesMounts: true }));
  const inspect = (name: string) => (side: Side) =>
    // Docker prints missing options and labels in several ways.
    side.docker(
      `volume inspect ${name} -f`,
      '{{.Driver}} {{.Scope}} {{range .Options}}{{.}}{{end}} {{range .Labels}}{{.}}{{end}}',
    );
  const create = (name: string) => (side: Side) =>
    side.docker(`volume create -d far -o size=${count} --label step=${count} ${name}`);
  const remove = (name: string) => {
    const flags = pick(['rm', 'rm --force']);
    return (side: Side) => side.docker(`volume ${flags} ${name}`);
  };
  const list = (side: Side) => side.docker('volume ls --format {{.Driver}}:{{.Name}}');
  const anyRunning = (): string | undefined => (running.size > 0 ? pick([...running.keys()]) : undefined);

  const actions: Record<string, (name: string) => Promise<unknown>> = {
    create: (name) => same(create(name)),
    inspect: (name) => same(inspect(name)),
    list: () => same(list),
    remove: (name) => same(remove(name)),
    run: (name) => same(run(name)),
    start,
    async anonymous() {
      const target = pick(['/data', '/mnt']);
      await same(({ docker }) =>
        docker(`run --rm ${idle} --volume-driver far -v ${target} ubuntu sh -c`, append(target)),
      );
    },
    async copy(name) {
      const [flags, target] = mountOf(name);
      await same(async ({ docker }) => [
        await docker(`create --name copied ${flags} ubuntu true`),
        await docker(`cp /etc/passwd copied:${target}/copied`),
        await docker('rm copied'),
      ]);
    },
    async inRunning() {
      const [container, command] = [anyRunning(), pick(['exec', 'restart', 'rm -f'])];
      if (container === undefined) return;
      const words = command === 'exec' ? ['sh', '-c', append('/data')] : [];
      await same(({ docker }) => docker(`${command} ${container}`, ...words));
      if (command === 'rm -f') running.delete(container);
    },
    async style() {
      const style = pick(Object.keys(styles) as (keyof typeof styles)[]);
      await same(({ plugin }) => void Object.assign(plugin, { style }));
    },
    failedCreate: (name) => same(during('Create', pick([create, run])(name))),
    failedRemove: (name) => same(during('Remove', (side) => side.docker(`volume rm ${name}`))),
    async failedGet(name) {
      if (!isFree(name) || !(await same(inspect(name)))) return;
      const [ours, theirs] = await observe(during('Get', inspect(name)));
      assert.deepEqual([ours.result === 'fails', theirs.result], [false, 'fails']);
      meet('questions');
      // dockerd has dropped its labels and options.
      await same(remove(name));
    },
    async failedMount(name) {
      await same(during('Mount', run(name)));
      await same(run(name));
    },
    async failedUnmount(name) {
      if (!isFree(name)) return;
      await start(name);
      const container = `c${count}`;
      const [ours, theirs] = await observe(during('Unmount', ({ docker }) => docker(`stop ${container}`)));
      assert.deepEqual({ ...ours, calls: [...new Set(ours.calls)] }, { ...theirs, calls: [...new Set(theirs.calls)] });
      await eventually('Skein repeats the call', () => !skein.plugin.mounted.has(name));
      meet('failedUnmount');
      await observe(({ docker }) => docker(`rm ${container}`));
      running.delete(container);
      await observe(async (side) => {
        await removeAll(side);
        await side.plugin.forget({ losesMounts: true });
      });
      running.clear();
    },
    async late(name) {
      const command = pick([create, run])(name);
      await same(async (side) => {
        side.plugin[Symbol.dispose]();
        const [result] = await Promise.all([command(side), sleep(700).then(() => side.plugin.listen())]);
        return result;
      });
    },
    async crash() {
      const [volumes, losesMounts] = [new Set(running.values()), pick([true, false])];
      await observe(({ plugin }) => plugin.forget({ losesMounts }));
      const [ours, theirs] = await observe(removeAll);
      // The plugin no longer knows which calls are shared.
      assert.deepEqual(new Set(theirs.calls), new Set([...volumes].map((name) => `Unmount ${name} {}`)));
      assert.deepEqual(ours.calls.toSorted(), losesMounts ? [] : [...new Set(theirs.calls)].sort());
      if (losesMounts && volumes.size > 0) meet('lostMount');
      running.clear();
      // dockerd has made the plugin miscount, so its containers may see anything.
      for (const name of volumes)
        assert.equal(await look(name)(skein), readdirSync(skein.plugin.dataOf(name)).sort().join('\n'));
      await restartPlugins();
    },
    async miscount(name) {
      await stopAll();
      assert.ok(await same(run(name)));
      await observe(({ plugin }) => plugin.users.set(name, -1));
      const [ours, theirs] = await observe(look(name));
      assert.deepEqual([ours.result, theirs.result], ['fails', '']);
      meet('bare');
      await restartPlugins();
    },
    async elsewhere(name) {
      if (!isFree(name)) return;
      if (!has(name)) {
        await same(({ plugin }) => {
          plugin.add(name);
          writeFileSync(join(plugin.dataOf(name), 'theirs'), '');
        });
        await same(pick([look, inspect, create, run])(name));
        const [ours, theirs] = await observe(({ docker }) =>
          docker(`volume inspect ${name} -f`, '{{range .Options}}{{.}}{{end}}'),
        );
        assert.equal(ours.result, '');
        if (theirs.result === '') return;
        meet('foundVolume');
        return void (await same(remove(name)));
      }
      // Both engines know it.
      await same(inspect(name));
      await same(({ plugin }) => plugin.lose(name));
      const command = pick([inspect, create, remove, run, look]);
      if (command !== look) return void (await same(command(name)));
      const [ours, theirs] = await observe(look(name));
      assert.deepEqual([ours.result, theirs.result], ['fails', '']);
      meet('lostVolume');
      await observe(({ docker }) => docker(`volume rm --force ${name}`));
    },
    async restartEngines() {
      await stopAll();
      for (const host of engines.hosts) await engines.kill(host, 'SIGTERM');
      await Promise.all(engines.hosts.map((host) => engines.start(host)));
      await same(list);
    },
  };

  const usual = Object.keys(actions).filter((name) => name !== 'restartEngines');
  for (count = 1; count <= steps; count++) {
    const [action, name] = [
      count % 60 === 0 ? 'restartEngines' : pick([...usual, 'run', 'start', 'inRunning']),
      pick(names),
    ];
    story.push(`${count}: ${action} ${name}`);
    try {
      await actions[action]?.(name);
      await same(({ plugin }) => [
        plugin.volumes().map((each) => [each, readdirSync(plugin.dataOf(each)).sort()]),
        [...plugin.mounted].sort(),
      ]);
    } catch (error) {
      context.diagnostic(`SKEIN_SEED=${testSeed()}, ${scope}, ${skein.plugin.style}\n${story.slice(-30).join('\n')}`);
      throw error;
    }
  }
  await stopAll();
  context.diagnostic(`differences: ${JSON.stringify(Object.fromEntries(met))}`);
});
