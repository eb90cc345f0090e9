/** Three managers on an overloaded machine: no election, and no failed request. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { loadavg } from 'node:os';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { callApi } from '../support/api.ts';
import { Cluster, eventually } from '../support/cluster.ts';

const seconds = 600;
/** Processes that only compute, half of them in containers. */
const load = 40;
const hosts = ['node1', 'node2', 'node3'];
const deploymentMs = 180_000;
const pauseMs = 500;
const changeOfLeader = /this manager (leads|no longer leads) the swarm|this one calls an election/g;

/** A command with `count` processes that compute. They end by themselves, even if this test is killed. */
const compute = (count: number): string[] => [
  'sh',
  '-c',
  `for i in $(seq ${count}); do timeout ${seconds} sh -c 'while :; do :; done' & done; wait`,
];

test(`${seconds} s with ${load} busy processes`, { timeout: (seconds + 600) * 1000 }, async (context) => {
  await using cluster = await Cluster.start('busy', hosts.length, { managers: hosts.length });
  cluster.must('node1', 'docker network create --driver overlay net');
  const changes = () =>
    hosts.map((host) => readFileSync(cluster.lab.host(host).paths.log, 'utf8').match(changeOfLeader)?.length ?? 0);
  const before = changes();
  let slowestMs = 0;
  const call = async (host: string, method: string, path: string, sent?: object): Promise<unknown> => {
    const started = performance.now();
    const { status, body } = await callApi(cluster.lab.host(host).paths.socket, method, path, sent);
    slowestMs = Math.max(slowestMs, Math.round(performance.now() - started));
    assert.ok(status < 300, `${host}: ${method} ${path}: ${status} ${JSON.stringify(body)}`);
    return body;
  };

  const inContainer = Math.floor(load / 2 / hosts.length);
  for (const host of hosts)
    cluster.must(host, ['docker', 'run', '--detach', '--network=none', 'ubuntu', ...compute(inContainer)]);
  const [shell = '', ...words] = compute(load - inContainer * hosts.length);
  spawn(shell, words, { stdio: 'ignore' });

  const end = performance.now() + seconds * 1000;
  const failures: string[] = [];
  const repeat = async (act: (round: number) => Promise<unknown>): Promise<number> => {
    let round = 0;
    for (; performance.now() < end; await sleep(pauseMs))
      await act(round++).catch((error: unknown) => failures.push(String(error)));
    return round;
  };
  const deploy = async (round: number): Promise<void> => {
    const [host = '', Name] = [hosts[round % hosts.length], `web${round}`];
    const ContainerSpec = { Image: 'ubuntu', Command: ['sleep', 'infinity'], StopGracePeriod: 1e9 };
    const TaskTemplate = { ContainerSpec, Networks: [{ Target: 'net' }] };
    await call(host, 'POST', '/services/create', { Name, TaskTemplate, Mode: { Replicated: { Replicas: 3 } } });
    const runs = async (): Promise<boolean> => {
      const tasks = await call(host, 'GET', `/tasks?filters={"service":{"${Name}":true}}`);
      return (tasks as { Status: { State: string } }[]).filter(({ Status }) => Status.State === 'running').length === 3;
    };
    await eventually(`${Name} runs`, runs, deploymentMs, pauseMs);
    await call(host, 'DELETE', `/services/${Name}`);
  };
  const [deployments] = await Promise.all([
    repeat(deploy),
    ...hosts.map((host) => repeat(() => call(host, 'GET', '/services'))),
  ]);
  context.diagnostic(`load ${loadavg()[0]}, ${deployments} deployments, slowest request ${slowestMs} ms`);
  assert.deepEqual(failures, []);
  assert.deepEqual(changes(), before, 'the leader has changed');
});
