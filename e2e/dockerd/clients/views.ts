/** What `inspect` and lists show of a container's options and health. */

import { asList } from '../../../packages/skein/src/base/text/json.ts';
import { eventually } from '../../support/cluster.ts';
import { at } from '../../support/json.ts';
import type { Seen } from '../../support/recorded.ts';
import { type Engine, isolated } from './engine.ts';

export async function views(engine: Engine): Promise<Seen> {
  const seen: Seen = {};
  const shown = async (...path: string[]) => at(await engine.must('GET /containers/viewed/json'), ...path);
  // After the first success, the next probe is an hour away.
  const Healthcheck = { Test: ['CMD', 'true'], StartPeriod: 3600e9, StartInterval: 1e8, Interval: 3600e9 };
  const HostConfig = { ...isolated.HostConfig, Annotations: { a: 'b' } };
  await engine.run('viewed', { ...isolated, WorkingDir: '/tmp//./', Healthcheck, HostConfig });
  seen.WorkingDir = await shown('Config', 'WorkingDir');
  seen.Init = await shown('HostConfig', 'Init');
  for (const version of ['1.45', '1.46']) {
    const [listed] = asList(await engine.must(`GET /v${version}/containers/json?filters={"name":["viewed"]}`));
    seen[`Annotations in a list of API ${version}`] = at(listed, 'HostConfig', 'Annotations');
  }
  for (const run of ['first', 'second']) {
    await engine.must('POST /containers/viewed/start');
    await eventually('it is healthy', async () => (await shown('State', 'Health', 'Status')) === 'healthy');
    await engine.must('POST /containers/viewed/stop');
    const probes = asList(await shown('State', 'Health', 'Log')).length;
    seen[`health after the ${run} run`] = [await shown('State', 'Health', 'Status'), probes];
  }
  seen['two until filters'] = await engine.outcome('GET /images/json?filters={"until":["1","2"]}');
  await engine.must('POST /containers/create?name=empty', { ...isolated, Cmd: [''] });
  seen['start of an empty command'] = (await engine.ask('POST /containers/empty/start')).status;
  for (const name of ['viewed', 'empty']) await engine.must(`DELETE /containers/${name}?force=1`);
  return seen;
}
