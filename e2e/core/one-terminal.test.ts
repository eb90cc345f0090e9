/** A swarm without a registry, run from one manager: its images reach the nodes, and its commands the tasks. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { eventually } from '../../packages/skein/src/base/testing.ts';
import { type Outcome, skeinBinary } from '../support/cluster.ts';
import { startLab } from './parts.ts';

const quick = '--detach --stop-grace-period 0s --restart-delay 1s --update-monitor 100ms --rollback-monitor 100ms';
const patienceMs = 90_000;

test('a swarm without a registry', async (context) => {
  // node1 leads, node2 is the manager that has the images, and node3 is a worker without any.
  await using cluster = await startLab('terminal', 3, { managers: 2, image: false });
  await cluster.importUbuntu(['node2']);
  const shell = (host: string, script: string) => cluster.run(host, ['sh', '-c', script], { timeoutMs: patienceMs });
  const must = (host: string, script: string) =>
    cluster.must(host, ['sh', '-ec', script], { timeoutMs: patienceMs }).trim();
  const idOf = (image: string) => must('node2', `docker image inspect -f {{.Id}} ${image}`);
  const build = (name: string, version: string): string => {
    must('node2', `docker run --name work ubuntu sh -c "echo ${version} > /version"`);
    return must('node2', `docker commit -c 'CMD ["sleep", "infinity"]' work ${name}; docker rm work >/dev/null`);
  };
  const untilRuns = (host: string, service: string, id: string) =>
    eventually(
      `${service} runs ${id} on ${host}`,
      () => {
        const images = `docker ps -q -f name=^${service}. | xargs -r docker inspect -f {{.Image}}`;
        return shell(host, images).stdout.trim() === id;
      },
      patienceMs,
    );
  const untilError = (service: string, expected: RegExp) =>
    eventually(
      `${service} reports ${expected}`,
      () => expected.test(must('node1', `docker service ps --no-trunc --format {{.Error}} ${service}`)),
      patienceMs,
    );
  /** As with dockerd, an update fails if the manager changes the service between the command's read and its write. */
  const update = (host: string, words: string): void => {
    let outcome: Outcome;
    do outcome = shell(host, `docker service ${words}`);
    while (outcome.stderr.includes('update out of sequence'));
    assert.equal(outcome.exitCode, 0, outcome.stderr);
  };
  const received = (host: string): number[] =>
    readFileSync(cluster.lab.host(host).paths.log, 'utf8')
      .split('\n')
      .filter((line) => line.includes('received an image from a manager'))
      .map((line) => (JSON.parse(line) as { bytes: number }).bytes);
  const first = build('app', 'one');

  await context.test('a worker gets an image from a manager that does not lead', async () => {
    const { stderr } = shell('node1', `docker service create ${quick} --name app --constraint node.role==worker app`);
    assert.match(stderr, /^image app:latest was built or loaded on node2: /);
    await untilRuns('node3', 'app', first);
    assert.equal(must('node1', 'docker service ls --format {{.Image}}'), 'app:latest');
    assert.equal(must('node1', 'docker images -q'), '', 'a node without a task gets no image');
  });

  await context.test('a new build rolls out on request, and only its own layer travels', async () => {
    const second = build('app', 'two');
    update('node2', 'update --detach --image app app');
    await untilRuns('node3', 'app', second);
    const [whole = 0, change = 0] = received('node3');
    assert.ok(change > 0 && change < 20_000 && whole > 500_000, `received ${whole} and ${change} bytes`);
  });

  await context.test(
    'a rollback finds the earlier build after the tag has moved and all nodes were pruned',
    async () => {
      must('node3', 'docker container prune -f');
      for (const host of ['node2', 'node3']) must(host, 'docker image prune -f');
      assert.notEqual(shell('node3', `docker image inspect ${first}`).exitCode, 0);
      update('node1', 'rollback --detach app');
      await untilRuns('node3', 'app', first);
    },
  );

  await context.test('a node runs its own build of a name until a manager builds that name again', async () => {
    must('node3', `docker tag ${first} other`);
    const other = build('other', 'three');
    const created = must(
      'node1',
      `docker service create ${quick} --no-resolve-image --name other --mode global other 2>&1`,
    );
    assert.match(created, /tasks on node3 run the node's own build of other/);
    for (const host of ['node1', 'node2']) await untilRuns(host, 'other', other);
    await untilRuns('node3', 'other', first);
    const rebuilt = build('other', 'four');
    update('node1', 'update --detach --update-parallelism 0 --image other other');
    for (const host of ['node1', 'node2', 'node3']) await untilRuns(host, 'other', rebuilt);
  });

  await context.test('tasks say when no manager has their image, or when it is for another platform', async () => {
    const options = `${quick} --no-resolve-image --restart-condition none --constraint node.role==worker`;
    must('node2', 'tar -C /etc -c hostname | docker import - lost');
    must('node1', `docker service create ${options} --name lost --replicas 0 lost@${idOf('lost')} true`);
    must('node2', 'docker rmi lost');
    update('node2', 'scale --detach lost=1');
    await untilError('lost', /could not get image lost@sha256:\w+: no manager has sha256:\w+: build or load it/);
    must('node2', 'tar -C /etc -c hostname | docker import --platform linux/s390x - foreign');
    must('node1', `docker service create ${options} --name foreign foreign true`);
    await untilError('foreign', /image foreign:latest was built for linux\/s390x, which this node cannot run/);
    must('node1', 'docker service rm lost foreign');
  });

  const exec = `${skeinBinary} service exec`;
  const untilCommands = (count: number) =>
    eventually(
      `${count} commands run`,
      () => must('node3', 'docker top $(docker ps -q -f name=^app.)').split('sleep 777').length - 1 === count,
      patienceMs,
    );
  await eventually(
    'the managers know that the tasks run',
    () =>
      must('node2', 'docker service ps -f desired-state=running --format {{.CurrentState}} app other').match(
        /^Running/gm,
      )?.length === 4,
    patienceMs,
  );

  await context.test('a command gets its settings and input, and returns its output and exit code', () => {
    const script = `'cat; echo $A $(id -u) $PWD $(cat /version); echo wrong >&2; exit 7'`;
    const outcome = shell('node2', `echo typed | ${exec} -i -e A=b -u 12 -w /etc app.1 sh -c ${script}`);
    assert.deepEqual(outcome, { stdout: 'typed\nb 12 /etc one\n', stderr: 'wrong\n', exitCode: 7 });
    const events = must('node3', 'docker events --since 0 --until $(($(date +%s) + 1)) --format {{.Action}}');
    assert.match(events, /^exec_start: sh -c cat; echo/m);
    const own = must('node1', 'docker ps -q -f name=other.');
    assert.equal(must('node1', `${exec} other.node1 cat /etc/hostname`), own);
  });

  await context.test('long input and output arrive whole, also at a slow reader', () => {
    const sum = 'seq 1000000 | md5sum';
    for (const task of ['app', 'other.node1'])
      assert.equal(must('node1', `seq 1000000 | ${exec} -i ${task} cat | (sleep 1; md5sum)`), must('node1', sum));
    assert.equal(must('node1', `yes | ${exec} -i app head -n 1`), 'y');
  });

  await context.test('a terminal is raw, and follows the size of the window', () => {
    // Only a raw terminal passes Ctrl-C on to the command.
    const inner = `trap "echo interrupted; exit 3" INT; stty size; touch /sized; until [ "$(stty size)" = "30 100" ]; do sleep 0.1; done; touch /resized; while :; do sleep 0.1; done`;
    const pid = must('node3', 'docker inspect -f {{.State.Pid}} $(docker ps -q -f name=^app.)');
    const after = (file: string) => `until test -e /proc/${pid}/root${file}; do sleep 0.2; done`;
    const session = `stty rows 20 cols 90; (${after('/sized')}; stty rows 30 cols 100 </dev/tty) & exec ${exec} -it app sh -c "$INNER"`;
    const script = `(${after('/resized')}; printf '\\003') | SHELL=/bin/sh INNER="$1" script -qec "$2" /dev/null`;
    const { stdout, exitCode } = cluster.run('node1', ['sh', '-c', script, 'sh', inner, session], {
      timeoutMs: patienceMs,
    });
    assert.match(stdout, /20 90\s.*interrupted/s);
    assert.equal(exitCode, 3);
  });

  await context.test('errors name the cause', () => {
    assert.match(shell('node1', `${exec} app.2 true`).stderr, /app\.2 has no running task: try app\.1/);
    assert.match(shell('node3', `${exec} app true`).stderr, /This node is not a swarm manager/);
    const { stderr, exitCode } = shell('node1', `${exec} app nosuch`);
    assert.match(stderr, /"nosuch": executable file not found/);
    assert.equal(exitCode, 127);
  });

  await context.test('a command ends when its client is killed', async () => {
    const client = cluster.start('node1', ['skein', 'service', 'exec', 'app', 'sleep', '777']);
    await untilCommands(1);
    await client.stop('SIGKILL');
    await untilCommands(0);
  });

  await context.test("a command ends with its manager's daemon, and a client with the node's", async () => {
    const ofManager = cluster.start('node2', ['skein', 'service', 'exec', 'app', 'sleep', '777']);
    await untilCommands(1);
    await cluster.lab.stopDaemon('node2', 'SIGKILL');
    await untilCommands(0);
    // The swarm has no majority now.
    const client = cluster.start('node1', ['skein', 'service', 'exec', 'app', 'sleep', '777']);
    await untilCommands(1);
    await cluster.lab.stopDaemon('node3', 'SIGKILL');
    const { stderr, exitCode } = await client.finished;
    await Promise.all(['node2', 'node3'].map((host) => cluster.lab.startDaemon(host)));
    assert.match(stderr, /^lost the command on node3: /);
    assert.equal(exitCode, 255);
    assert.notEqual((await ofManager.finished).exitCode, 0);
  });
});
