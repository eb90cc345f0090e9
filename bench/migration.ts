/** `npm run bench:migration`: how long a manager's tasks are down in `skein migrate`, compared with a restart of dockerd. */
import { loadavg } from 'node:os';
import { unpackedUnstable } from '../e2e/support/dockerd.ts';
import { bootDockerServer, untilClocksRun } from '../e2e/vm/docker-server.ts';
import { Ethernet } from '../e2e/vm/ethernet.ts';
import { eventually } from '../packages/skein/src/base/testing.ts';

const replicas = 5;
const rounds = 3;
const commands = ['systemctl restart docker', 'skein migrate', 'skein migrate --undo'];
/** After the move, a link leads to the volume. */
const files = '/var/lib/docker/volumes/data/_data/*';

await using ethernet = new Ethernet();
const server = await bootDockerServer(ethernet, replicas, unpackedUnstable);
const version = (await server.run('docker version --format {{.Server.Version}}')).trim();

async function untilAllWrite(): Promise<void> {
  await untilClocksRun(server, replicas);
  const fresh = `touch /tmp/now; sleep 1; find ${files} -newer /tmp/now | wc -l`;
  await eventually('all tasks write', async () => Number(await server.run(fresh)) === replicas, 180_000);
}

/** @returns the longest pause of any task, in seconds. */
async function downtime(command: string): Promise<number> {
  await server.run(`truncate --size 0 ${files}`);
  await untilAllWrite();
  await server.run(command);
  await untilAllWrite();
  const longest = 'FNR > 1 && $1 - last > most { most = $1 - last } { last = $1 } END { print most }';
  return Number(await server.run(`awk '${longest}' ${files}`));
}

// dockerd records the tasks that its restarts end like crashes, and `skein migrate` ends with the doctor.
await server.run('docker swarm update --task-history-limit 1');
await untilAllWrite();
const seconds = new Map(commands.map((command): [string, number[]] => [command, []]));
for (let round = 0; round < rounds; round++) {
  // docker.service allows three starts in a minute.
  await server.run('systemctl reset-failed');
  for (const [command, times] of seconds) times.push(await downtime(command));
}
for (const [command, times] of seconds)
  console.log(`${command.padEnd(26)}${times.map((time) => `${time.toFixed(1)} s`.padStart(8)).join('')}`);
console.log(`dockerd ${version}; ${replicas} tasks; load average ${loadavg()[1]?.toFixed(1)}`);
