/** Combinations of networks, ports and options that dockerd runs, although parts of them have no effect. */
import { eventually } from '../../support/cluster.ts';
import type { Engine } from '../clients/engine.ts';
import type { Part } from './part.ts';

const taskMs = 90_000;
const service = 'service create -d --no-resolve-image --stop-grace-period 1s --name';
const address = "ip -o -4 address show eth0 | awk '{ print $4 }'";
const tags = [
  '{{.ContainerLabels.tier}}/{{.ContainerLabels.none}}',
  '{{index .ContainerLabels "a.b"}}/{{index .ContainerLabels "none"}}',
  '{{with split .ImageName ":"}}{{join . "_"}}{{end}} {{if .Name}}{{upper .Name}}{{end}} {{.ContainerName}} {{.Command}}',
];

async function containers(engine: Engine): Promise<string[]> {
  const tag = `tag=${tags.join(' ')}`;
  await engine.docker('run --name tagged -l tier=prod -l a.b=c --log-opt', tag, 'ubuntu:latest', 'echo', 'hello');
  const seen = [await engine.docker('logs --details tagged')];
  const idle = '-o parent=eth0 -o com.docker.network.other=1 --subnet 10.202.1.0/24 --subnet fd00:202::/64';
  await engine.docker(`network create ${idle} idle`);
  const options = [
    '--network name=idle,driver-opt=other=1 --security-opt label=type:spc_t --security-opt apparmor=docker-default',
    '--log-opt cache-max-size=1m',
  ];
  seen.push(await engine.docker(`run --rm ${options.join(' ')} ubuntu sh -c`, address));
  // Only Compose sends these.
  const HostConfig = { CpuCount: 1, CpuPercent: 50 };
  const { status } = await engine.ask('POST /containers/create?name=counted', { Image: 'ubuntu', HostConfig });
  await engine.docker('rm tagged counted');
  return [...seen, `cpu_count: ${status}`];
}

/** @returns the address of the service's running task, which is not the one named `before`. */
function runningTask(engine: Engine, name: string, before = ''): Promise<{ id: string; address: string }> {
  let tasks = '';
  const probe = async () => {
    tasks = await engine.docker(`service ps --no-trunc --format {{.CurrentState}}:{{.Error}} ${name}`);
    const id = await engine.docker(`ps -q -f label=com.docker.swarm.service.name=${name}`);
    const isRunning = tasks.startsWith('Running') && id !== '' && id !== before;
    return isRunning ? { id, address: await engine.docker(`exec ${id} sh -c`, address) } : undefined;
  };
  return eventually(() => `a task of ${name} runs on ${engine.name}:\n${tasks}`, probe, taskMs);
}

async function oneAddress(engine: Engine): Promise<string[]> {
  const range = '--subnet 10.202.2.0/24 --gateway 10.202.2.1 --ip-range 10.202.2.48/32';
  await engine.docker(`network create --config-only -o parent=eth0 -o other=1 ${range} single-settings`);
  await engine.docker('network create -d macvlan --scope swarm --attachable --config-from single-settings single');
  await engine.docker(`${service} single --network single ubuntu sleep infinity`);
  const first = await runningTask(engine, 'single');
  await engine.docker('service update -d --publish-add mode=host,published=8212,target=80 single');
  const second = await runningTask(engine, 'single', first.id);
  // A busy dockerd may need a second task. Skein must not.
  const errors = engine.name === 'skein' ? await engine.docker('service ps --no-trunc --format {{.Error}} single') : '';
  await engine.docker('service rm single');
  const attach = () => engine.docker('run --rm --network single ubuntu sh -c', address);
  const attached = await eventually(`a container gets the freed address on ${engine.name}`, attach, taskMs);
  return [`macvlan: ${first.address}, updated ${second.address}, attached ${attached}, errors "${errors}"`];
}

async function bridges(engine: Engine): Promise<string[]> {
  await engine.docker('network create -d overlay --internal --subnet 10.202.3.0/24 closed');
  const services = {
    closed: '--network closed --endpoint-mode dnsrr -p mode=host,published=8213,target=80',
    bridged: '--network bridge',
  };
  const seen: string[] = [];
  for (const [name, options] of Object.entries(services)) {
    await engine.docker(`${service} ${name} ${options} ubuntu sleep infinity`);
    seen.push(`${name}: ${(await runningTask(engine, name)).address.replace(/\d+\//, 'N/')}`);
    await engine.docker(`service rm ${name}`);
  }
  return seen;
}

export const combinations: Part = {
  title: 'Combinations of networks, ports and options',
  differences: [],
  portable: /./,
  async observe(engine) {
    await engine.docker('swarm update --snapshot-interval 5000 --max-snapshots 2');
    return [...(await containers(engine)), ...(await oneAddress(engine)), ...(await bridges(engine))];
  },
};
