/** The events of a container's life. */

import { asObject, asText, type Json } from '../../../packages/skein/src/base/text/json.ts';
import { eventually } from '../../support/cluster.ts';
import { at } from '../../support/json.ts';
import type { Seen } from '../../support/recorded.ts';
import { type Engine, sleeper, withoutIds } from './engine.ts';

/** @param since in seconds. */
async function eventsSince(engine: Engine, since: number, filters: object = {}): Promise<string[]> {
  const query = `since=${since}&until=${((Date.now() + 2) / 1000).toFixed(3)}&filters=${JSON.stringify(filters)}`;
  const body = await engine.must(`GET /events?${query}`);
  const events =
    typeof body === 'string' ? body.split('\n').flatMap((line) => (line ? [JSON.parse(line) as Json] : [])) : [body];
  return events.map((event) => {
    const attributes = Object.entries(asObject(at(event, 'Actor', 'Attributes'))).map(
      ([key, value]) => `${key}=${key === 'execDuration' ? 'N' : asText(value)}`,
    );
    return withoutIds(`${at(event, 'Type')} ${at(event, 'Action')} (${attributes.sort().join(' ')})`);
  });
}

/** Leaves out what is an accident of dockerd's implementation. */
function comparable(request: string, events: readonly string[]): string[] {
  // dockerd reports some disconnects twice, mounts volumes for a copy, and may report an attach after the start.
  const accident = request.startsWith('docker cp')
    ? /^volume/
    : request.startsWith('docker run')
      ? /^container (at|de)tach/
      : /^$/;
  const kept = events.filter((event, index) => event !== events[index - 1] && !accident.test(event));
  // The order of `stop` and `die` varies, and dockerd unpauses last.
  return /stop$|restart$|commit/.test(request) ? [...new Set(kept)].sort() : kept;
}

export async function eventStreams(engine: Engine): Promise<Seen> {
  const seen: Seen = {};
  const begin = Math.floor(Date.now() / 1000);
  /** Records the events of a step, which ends with the event `last`. */
  const step = async (request: string, body?: object, last = '') => {
    const before = (await eventsSince(engine, begin)).length;
    await (request.startsWith('docker') ? engine.shell(request) : engine.must(request, body));
    seen[request] = await eventually(
      `${request} ends with ${last}`,
      async () => {
        const events = (await eventsSince(engine, begin)).slice(before);
        return events.some((event) => event.startsWith(last)) || last === '' ? comparable(request, events) : undefined;
      },
      120_000,
    );
  };
  const HostConfig = { Binds: ['data:/data'], NetworkMode: 'one' };
  await step('POST /networks/create?one', { Name: 'one' });
  await step('POST /networks/create?two', { Name: 'two' });
  await step('POST /volumes/create', { Name: 'data' });
  await step('POST /containers/create?name=life', { ...sleeper, Labels: { a: 'b' }, HostConfig });
  await step('POST /networks/two/connect?stopped', { Container: 'life' });
  await step('POST /networks/two/disconnect?stopped', { Container: 'life' });
  await step('POST /containers/life/start');
  await step('POST /networks/two/connect', { Container: 'life' });
  await step('POST /networks/two/disconnect', { Container: 'life' });
  await step('docker exec life true', undefined, 'container exec_die');
  await step('docker exec life echo a b', undefined, 'container exec_die');
  await step('GET /containers/life/top');
  await step('POST /containers/life/attach?logs=1&stdout=1', undefined, 'container attach');
  await step('POST /containers/life/resize?h=1&w=2');
  await step('POST /containers/life/update', { CpuShares: 512, RestartPolicy: { Name: 'no' } });
  await step('POST /containers/life/pause');
  await step('POST /containers/life/unpause');
  await step('POST /containers/life/kill?signal=WINCH');
  await step('docker cp life:/etc/passwd - >/dev/null');
  await step('docker cp /etc/passwd life:/tmp');
  await step('docker export life >/dev/null', undefined, 'container export');
  await step('POST /commit?container=life&repo=saved&comment=why');
  await step('POST /images/saved/tag?repo=again');
  await step('DELETE /images/again');
  await step('DELETE /images/saved');
  await step('POST /containers/life/restart');
  await step('POST /containers/life/stop', undefined, 'container die');
  await step('POST /containers/life/rename?name=after');
  await step('DELETE /containers/after');
  for (const mode of ['bridge', 'none', 'host'])
    await step(`docker run --rm --name once --network ${mode} ubuntu true`, undefined, 'container destroy');
  await step('docker run --rm --name failed ubuntu /missing', undefined, 'container destroy');
  await step(
    'docker run -d --name twice --restart on-failure:1 ubuntu false; until docker inspect twice | grep -q exited; do sleep 0.2; done; docker rm twice',
    undefined,
    'container destroy',
  );
  await step('DELETE /networks/two');
  await step('DELETE /volumes/data');
  for (const kind of ['containers', 'networks', 'volumes', 'images'])
    await step(`POST /${kind}/prune?filters={"label":["none"]}`);
  for (const filters of [
    { container: ['lif'] },
    { image: ['saved'] },
    { network: ['two'] },
    { volume: ['data'] },
    { event: ['exec_start'] },
  ])
    seen[JSON.stringify(filters)] = [
      ...new Set((await eventsSince(engine, begin, filters)).map((event) => event.split(' (')[0])),
    ].sort();
  await engine.must('DELETE /networks/one');
  return seen;
}
