/** Nomad's side of three rows. Their sections call these functions, so that it runs beside the swarms. */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterMs, call, longestPauseMs, server, startSeconds } from '../stage/clients.ts';
import { serverHost } from '../stage/nomad/agent.ts';
import { NomadCluster } from '../stage/nomad/cluster.ts';
import type { Bench } from '../types.ts';

const worker = 'node2';
const port = 8080;
/** Time for the agents to finish their work after a start or a removal. */
const settleMs = 5000;

/** Starts hosts that end with `made`. @returns undefined after a failure, which the results then name. */
export async function startNomad(
  bench: Bench,
  made: AsyncDisposableStack,
  nodes: number,
): Promise<NomadCluster | undefined> {
  let nomad: NomadCluster | undefined;
  bench.say(`starting ${nodes} hosts of Nomad`);
  await bench.attempt(`${nodes} hosts of Nomad`, async () => {
    nomad = made.use(bench.stage.keep(await NomadCluster.start(nodes)));
  });
  return nomad;
}

/** @returns the seconds from the request until the server counts all tasks as running. */
export async function startTasks(nomad: NomadCluster, name: string, replicas: number): Promise<number> {
  await nomad.loadImage();
  await sleep(settleMs);
  const begin = performance.now();
  await nomad.submit({ name, replicas });
  await nomad.running(name, replicas);
  const seconds = (performance.now() - begin) / 1000;
  await nomad.remove(name);
  await sleep(settleMs);
  return seconds;
}

/** Yields the seconds from each death of a worker until its task runs elsewhere. */
export async function* killHosts(nomad: NomadCluster, deaths: number): AsyncGenerator<number> {
  // As in the swarms, each host has a task. It also keeps the image there.
  await nomad.submit({ name: 'watch' });
  await nomad.running('watch', nomad.hosts.length);
  for (let number = 1; number <= deaths; number++) {
    const name = `victim${number}`;
    await nomad.submit({ name, replicas: 1, host: { is: '!=', name: serverHost } });
    await nomad.deployed(name);
    const old = await nomad.soleTask(name);
    const begin = performance.now();
    nomad.cluster.setReachable([old.NodeName], false);
    await nomad.soleTask(name, old.ID);
    yield (performance.now() - begin) / 1000;
  }
}

/**
 * Yields the longest pause of an ordinary service in each update, in seconds. Nomad alone has neither DNS nor a balancer.
 * So the task keeps its host and port, and the pause includes no time for finding it.
 */
export async function* updateService(nomad: NomadCluster, revisions: Iterable<number>): AsyncGenerator<number> {
  const name = 'update';
  const wish = { name, replicas: 1, command: ['sh', '-c', server], host: { is: '=', name: worker }, port } as const;
  const address = nomad.cluster.lab.hosts().find((host) => host.name === worker)?.address;
  await nomad.submit(wish);
  for (const revision of revisions) {
    await nomad.deployed(name);
    const old = await nomad.soleTask(name);
    await using running = new AsyncDisposableStack();
    const stop = await call(running, nomad.namespace('outside'), `${address}:${port}`);
    await sleep(1000);
    await nomad.submit({ ...wish, revision });
    await nomad.soleTask(name, old.ID);
    await sleep(startSeconds * 1000 + afterMs);
    const calls = await stop();
    // Each task answers with the time at which it began to listen.
    const answers = new Set(calls.flatMap(({ answer }) => answer ?? []));
    if (answers.size !== 2) throw new Error(`${answers.size} tasks have answered, not the old and the new one`);
    yield longestPauseMs(calls) / 1000;
  }
}
