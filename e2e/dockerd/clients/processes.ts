/** The input and output of processes, and the states that clients see. */

import assert from 'node:assert/strict';
import { asList, asObject, asText } from '../../../packages/skein/src/base/text/json.ts';
import { at } from '../../support/json.ts';
import type { Seen } from '../../support/recorded.ts';
import { type Engine, isolated } from './engine.ts';

/** Waits in a script until a command succeeds. */
const until = (command: string): string => `for i in $(seq 300); do ${command} && break; sleep 0.2; done`;

export async function streams(engine: Engine): Promise<Seen> {
  await engine.run('streams');
  const run = 'docker run --network none';
  const scripts = {
    'exec -d': `docker exec -d streams sh -c 'echo x && echo y >&2 && touch /ok'; ${until('docker exec streams test -e /ok')}; docker exec streams ls /ok`,
    'input that pauses': `(echo one; sleep 3; echo two) | ${run} --name pauses -i -a stdin ubuntu cat >/dev/null; docker wait pauses; docker logs pauses`,
    'an exec that closes its output': "docker exec streams sh -c 'exec >&- 2>&-; sleep 3; exit 3'; echo $?",
    'an exec that leaves a process': "docker exec streams sh -c 'sleep 1000 & echo left'",
  };
  const seen: Seen = Object.fromEntries(
    await Promise.all(Object.entries(scripts).map(async ([name, script]) => [name, await engine.shell(script)])),
  );
  const { AttachStdin, AttachStdout } = asObject(at(await engine.must('GET /containers/pauses/json'), 'Config'));
  seen['attached streams'] = [AttachStdin, AttachStdout];

  await engine.run('kept', { ...isolated, Cmd: ['sh', '-c', 'cat >/typed'], OpenStdin: true });
  const attach = 'POST /containers/kept/attach?stream=1&stdin=1&stdout=1 HTTP/1.1\r\nHost: docker\r\n\r\n';
  for (const input of ['one\n', 'two\n']) await engine.raw(attach, { input });
  seen['input that stays open'] = await engine.exec('kept', `${until('grep -q two /typed')}; cat /typed`);

  const silent = await engine.createExec('streams', { Cmd: ['sh', '-c', 'echo x && touch /silent'] });
  await engine.must(`POST /exec/${silent}/start`, {});
  seen['exec without streams'] = await engine.exec('streams', `${until('test -e /silent')}; ls /silent`);
  seen['second start'] = (await engine.ask(`POST /exec/${silent}/start`, { Detach: true })).status;
  const missing = await engine.createExec('streams', { Cmd: ['/missing'], AttachStdout: true, AttachStderr: true });
  seen['stream of a failed exec'] = String(await engine.must(`POST /exec/${missing}/start`, {})).charCodeAt(0);
  const sized = await engine.createExec('streams', { Cmd: ['sleep', '1000'], Tty: true, AttachStdout: true });
  const resize = engine.outcome(`POST /exec/${sized}/resize?h=9&w=9`);
  await engine.must(`POST /exec/${sized}/start`, { Detach: true, Tty: true });
  seen['resize while an exec starts'] = await resize;
  for (const name of ['streams', 'pauses', 'kept']) await engine.must(`DELETE /containers/${name}?force=1`);
  return seen;
}

/** Not compared, because dockerd drops what a client has not taken two seconds after the exit. */
export async function checkSlowReaders(skein: Engine): Promise<void> {
  await skein.run('slow');
  const counts = await Promise.all([
    // The pause is longer than the one after which a later client is disconnected.
    skein.shell(
      'docker run --rm --network none --log-driver none ubuntu head -c 5000000 /dev/zero | (sleep 12; wc -c)',
    ),
    // With some of these sizes, the process exits while the shim still has output.
    ...[400, 500, 600, 700].map((count) =>
      skein.shell(`docker exec slow head -c ${count}000 /dev/zero | (sleep 8; wc -c)`),
    ),
  ]);
  assert.deepEqual(counts.map(Number), [5_000_000, 400_000, 500_000, 600_000, 700_000]);
  await skein.must('DELETE /containers/slow?force=1');
}

/** Must run while the engine has no container and one image. */
export async function prefixes(engine: Engine): Promise<Seen> {
  const image = asText(at(await engine.must('GET /images/ubuntu/json'), 'Id')).slice('sha256:'.length);
  const network = asText(at(await engine.must('POST /networks/create', { Name: 'prefix' }), 'Id'));
  const others = asList(await engine.must('GET /networks'))
    .map((each) => asText(at(each, 'Id')))
    .filter((id) => id !== network);
  let length = 1;
  while (others.some((id) => id.startsWith(network.slice(0, length)))) length++;
  const id = await engine.run('prefix', {
    ...isolated,
    Image: image[0],
    HostConfig: { NetworkMode: network.slice(0, length) },
  });
  const networks = at(await engine.must(`GET /containers/${id[0]}/json`), 'NetworkSettings', 'Networks');
  await engine.must(`POST /containers/${id[0]}/stop`);
  // The container has released its address when the stop returns.
  const removal = await engine.outcome(`DELETE /networks/${network.slice(0, length)}`);
  await engine.must(`DELETE /containers/${id[0]}`);
  return { networks: Object.keys(asObject(networks)), removal };
}

export async function states(engine: Engine): Promise<Seen> {
  const seen: Seen = {};
  const brief = { ...isolated, Cmd: ['true'] };
  const commits = new Set<string>();
  for (let round = 0; round < 3; round++) {
    await engine.run('brief', brief);
    commits.add(await engine.outcome('POST /commit?container=brief&pause=1'));
    await engine.must('DELETE /containers/brief?force=1');
  }
  seen['commit right after start'] = [...commits];

  await engine.run('loop', { ...brief, HostConfig: { NetworkMode: 'none', RestartPolicy: { Name: 'always' } } });
  const shown = new Set<unknown>();
  for (let count = 0; count < 3;) {
    const container = await engine.must('GET /containers/loop/json');
    const [listed] = asList(await engine.must('GET /containers/json?filters={"name":["loop"]}'));
    shown.add(at(container, 'State', 'Status')).add(at(listed, 'State'));
    count = Number(at(container, 'RestartCount'));
  }
  seen['a container in a restart loop'] = [...shown].filter(
    (status) => status !== 'running' && status !== 'restarting',
  );
  await engine.must('POST /containers/loop/stop');
  seen['stopped in the loop'] = at(await engine.must('GET /containers/loop/json'), 'State', 'Status');

  const published = {
    ...isolated,
    HostConfig: { PortBindings: { '80/tcp': [{ HostPort: '8099' }] } },
    ExposedPorts: { '80/tcp': {} },
  };
  await engine.run('port', published);
  await engine.must('POST /containers/create?name=taken', published);
  const { status } = await engine.ask('POST /containers/taken/start');
  const failed = asObject(at(await engine.must('GET /containers/taken/json'), 'State'));
  seen['a port that is taken'] = [
    status,
    failed.Status,
    failed.ExitCode,
    /already allocated/.test(asText(failed.Error)),
  ];
  await engine.must('POST /containers/port/stop');
  seen['the port right after a stop'] = await engine.outcome('POST /containers/taken/start');
  await engine.must('DELETE /containers/taken?force=1');
  const NetworkSettings = at(await engine.must('GET /containers/port/json'), 'NetworkSettings');
  seen['network after stop'] = [at(NetworkSettings, 'IPAddress'), at(NetworkSettings, 'Ports')];
  for (const name of ['port', 'loop']) await engine.must(`DELETE /containers/${name}`);
  return seen;
}
