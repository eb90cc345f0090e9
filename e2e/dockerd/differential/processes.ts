/** Compares the view of the first process of a container or task, and of one of `docker exec`. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually } from '../../support/cluster.ts';
import type { Engine } from '../clients/engine.ts';
import type { Part } from './part.ts';
import { processDifferences } from './processes-differences.ts';

const view = readFileSync(join(import.meta.dirname, 'view.sh'), 'utf8');
const taskStartMs = 90_000;

const names = '--dns 192.0.2.53 --dns-search example.test --dns-option ndots:2 --hostname box';
const tuning =
  '--ulimit nofile=2000 --ulimit core=1:2 --sysctl net.core.somaxconn=77 --cap-add NET_ADMIN --cap-drop CHOWN';
const account = '--user nobody --workdir /tmp --env A=b --read-only --init';
const mounts = '--mount type=volume,target=/data --mount type=tmpfs,target=/scratch,tmpfs-size=1m';

const containers = {
  plain: '',
  account: `${account} --group-add 77 --security-opt no-new-privileges --tty`,
  tuned: `${names} ${tuning} --domainname lan --add-host db:192.0.2.7 --shm-size 8m --device /dev/zero:/dev/mine:r`,
  limited: `${mounts} --tmpfs /run -v /etc/passwd:/settings:ro -m 64m --cpus 1.5 -c 512 --pids-limit 99 --oom-score-adj 7`,
  privileged: '--privileged',
  bridge: '--network view-bridge',
  internal: '--network view-internal',
  none: '--network none',
  host: '--network host --env ON_HOST_NETWORK=1 --ipc host --cgroupns private',
};
const services = {
  plain: '',
  overlay: '--network view-overlay --endpoint-mode dnsrr --secret view --config source=view,target=/settings',
  tuned: `${names} ${tuning} ${account} ${mounts} --group 77 --host db:192.0.2.7 --limit-memory 64m --limit-pids 99`,
};

/** Replaces what differs from container to container, or from host to host. */
function facts(label: string, output: string): string[] {
  return (
    output
      .replaceAll(/[ \t\r]+/g, ' ')
      .replaceAll(/\b[0-9a-f]{12}\b|\bnode[12]\b/g, 'NAME')
      .replaceAll(/(?<=^(interfaces|addresses): )\d+: |@if\d+|,M-DOWN/gm, '')
      // runc 1.1 races with Go's runtime, which raises this soft limit.
      .replace(/(?<=Max open files )\d+/, 'SOFT')
      .replaceAll(/(?<=link\/ether )\S+/g, 'MAC')
      .replaceAll(/\bfe80::[0-9a-f:]+/g, 'LINK-LOCAL')
      .replaceAll(/\b((?:10|172)\.\d+\.\d+)\.(?![01]\b|255\b)\d+/g, '$1.N')
      .split('\n')
      .filter((line) => !/^\S+: ?$|^$/.test(line))
      .map((line) => `${label}: ${line.trim()}`)
  );
}

async function prepare(engine: Engine): Promise<void> {
  await engine.docker('network create --subnet 10.201.1.0/24 view-bridge');
  await engine.docker('network create --subnet 10.201.2.0/24 --internal view-internal');
  await engine.docker('network create --subnet 10.201.3.0/24 -d overlay view-overlay');
  for (const kind of ['secret', 'config']) await engine.docker(`${kind} create view /etc/passwd`);
}

async function observeTask(engine: Engine, name: string, options: string): Promise<string[]> {
  const service = `view-${name}`;
  const create = `service create -d --no-resolve-image --restart-condition none --name ${service} ${options} ubuntu`;
  await engine.docker(`${create} sh -c`, view);
  const ended = `ps -aq -f status=exited -f label=com.docker.swarm.service.name=${service}`;
  const id = await eventually(
    `the task of ${service} has run on ${engine.name}`,
    async () => (await engine.docker(ended)) || undefined,
    taskStartMs,
  );
  const output = await engine.docker(`logs ${id}`);
  await engine.docker(`service rm ${service}`);
  return facts(`task ${name}`, output);
}

export const processes: Part = {
  title: 'What a process sees',
  differences: processDifferences,
  portable: /^[^:]+: (environment|process|links|\/etc\/hostname|status: (Uid|Gid|Groups|NoNewPrivs)):/,
  async observe(engine) {
    await prepare(engine);
    const seen: string[] = [];
    for (const [name, options] of Object.entries(containers))
      seen.push(...facts(`run ${name}`, await engine.docker(`run --rm ${options} ubuntu sh -c`, view)));
    await engine.docker(`run -d --name view ${tuning} --group-add 77 --oom-score-adj 7 ubuntu sleep infinity`);
    for (const [name, options] of Object.entries({ plain: '', user: '-u nobody -e A=b', privileged: '--privileged' }))
      seen.push(...facts(`exec ${name}`, await engine.docker(`exec ${options} view sh -c`, view)));
    await engine.docker('rm -f view');
    for (const [name, options] of Object.entries(services)) seen.push(...(await observeTask(engine, name, options)));
    return seen;
  },
};
