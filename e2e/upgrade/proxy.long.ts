/** A swarm of 0.5.0 with HTTPS is upgraded, and its proxy follows. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { defaultProxyImage, formerProxyImages } from '../../packages/skein/src/base/containers/proxy-image.ts';
import { parseHost } from '../../packages/skein/src/cli/client/host.ts';
import type { Context } from '../../packages/skein/src/cli/command/command.ts';
import { Daemon } from '../../packages/skein/src/cli/commands/cluster/daemon.ts';
import { untilProxyIsUpgraded } from '../../packages/skein/src/cli/commands/cluster/proxy.ts';
import { Cluster } from '../support/cluster.ts';
import { caddy, Internet } from '../support/https/internet.ts';
import { until } from '../support/patience.ts';
import { changeVersion, commandOf } from '../support/upgrade.ts';

const hosts = ['node1', 'node2'];
const { tag } = defaultProxyImage;
const formerTag = formerProxyImages.at(-1)?.split('@')[0];
/** It takes longer than the usual grace period. */
const slowAnswer = String.raw`sleep 40; printf 'HTTP/1.0 200 OK\r\nContent-Length: 4\r\n\r\ndone'; cat >/dev/null`;

for (const hasImage of [true, false])
  test(`the proxy's update fails no request, ${hasImage ? 'with' : 'also without'} its new image`, {
    skip: caddy.skip,
  }, async (t) => {
    await using cluster = await Cluster.start('upgrade-proxy', 2, {
      skein: commandOf('0.5.0'),
      managers: 1,
      image: false,
    });
    using internet = await Internet.start(cluster);
    const skein = (words: string, ...more: string[]) =>
      cluster.mustAsync('node1', ['skein', ...words.split(' '), ...more]);
    const retag = async (from: string, to: string): Promise<void> => {
      for (const host of hosts) await cluster.mustAsync(host, `docker tag ${from} ${to}`);
    };
    const images = () => skein('service ps --filter desired-state=running --format {{.Image}} skein-https');
    /** The last step of `cluster upgrade`. */
    const untilUpgraded = async (): Promise<void> => {
      await until('the update has begun', async () => /UpdateStatus/.test(await skein('service inspect skein-https')));
      const out = { write: (text: string) => t.diagnostic(text) };
      const context = { out, err: out, signal: t.signal, environment: {} } as unknown as Context;
      using manager = new Daemon(parseHost(`unix://${cluster.lab.host('node1').paths.socket}`), context);
      await untilProxyIsUpgraded(context, manager);
    };
    const assertUndisturbed = async (action: () => Promise<unknown>): Promise<void> => {
      const { results } = await internet.visit(hosts, 'hasty', action);
      t.diagnostic(JSON.stringify(results));
      assert.deepEqual(Object.keys(results), ['200']);
    };
    await retag(tag, `${formerTag}`);
    if (!hasImage) await cluster.mustAsync('node1', `docker rmi ${tag}`);
    await skein(`swarm update ${internet.flags}`);
    internet.register(['web.example.com', 'chat.example.com']);
    const create = (name: string, route: string) =>
      `service create -q --name ${name} --label skein.https=${route}:8080`;
    await skein(`${create('web', 'web.example.com')} app`);
    await skein(`${create('chat', 'chat.example.com')} echo`);
    await skein(`${create('slow', 'web.example.com/slow')} echo nc -ll -p 8080 -e sh -c`, slowAnswer);

    await assertUndisturbed(async () => {
      await changeVersion(cluster, 'node1', 'current');
      await until('the manager is back', () => skein('node ls'));
      const once = '--detach --restart-condition none --constraint node.hostname==node2 --env PW=hunter2';
      await skein(`service create ${once} --name leaky echo sh -c`, 'echo $PW; exit 3');
      const error = () => skein('service ps --no-trunc --format {{.Error}} leaky');
      await until('a task on the old node has failed', async () => (await error()).includes('exit (3)'));
      assert.equal(await images(), `${formerTag}\n`.repeat(2));

      const slow = hosts.map((host) => internet.curl('https://web.example.com/slow', host, '-m', '90'));
      await changeVersion(cluster, 'node2', 'current');
      await (hasImage ? untilUpgraded() : assert.rejects(untilUpgraded(), /rolled back|keeps its old image/));
      assert.deepEqual(
        (await Promise.all(slow)).map(({ stdout, stderr }) => stdout + stderr),
        ['done', 'done'],
      );
      assert.doesNotMatch((await error()) + (await skein('timeline')), /hunter2/);
      if (hasImage) return;
      const { stdout } = await cluster.runAsync('node1', 'skein doctor --only https');
      assert.match(stdout, /still has the Caddy of an earlier release/);
      await retag(`${formerTag}`, tag);
      await skein('swarm update --https-image', '');
    });
    assert.equal(await images(), `${tag}\n`.repeat(2));
    await skein('doctor --only https');
  });
