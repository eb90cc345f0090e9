/** Random small projects. Their services note when they start and stop, and whom they reach at these moments. */
import { stringify } from 'yaml';
import { seededRandom } from '../../../packages/gossip/src/simulation/seeded-random.ts';
import type { Deployment } from './deployment.ts';
import type { Project, Seen } from './projects.ts';

interface Member {
  readonly name: string;
  readonly networks: readonly string[];
  /** `gated`: its check passes only after those that wait for its start have reached it. */
  readonly health: 'none' | 'slow' | 'gated';
  readonly needs: Readonly<Record<string, 'service_started' | 'service_healthy'>>;
  readonly port: number | undefined;
  readonly address: string | undefined;
}

const subnets: Readonly<Record<string, string>> = { front: '10.61.1', back: '10.61.2' };

function membersOf(seed: number): Member[] {
  const { next } = seededRandom(seed);
  const pick = <T>(...items: T[]): T => items[Math.floor(next() * items.length)] as T;
  const members: Member[] = [];
  for (const index of [0, 1, 2, 3]) {
    const networks = pick(['front'], ['back'], ['front', 'back']);
    const needed = members.filter((other) => other.networks.some((each) => networks.includes(each)) && next() < 0.6);
    const conditionOf = ({ health }: Member) =>
      health === 'slow' ? pick('service_started' as const, 'service_healthy' as const) : 'service_started';
    members.push({
      name: `s${index}`,
      networks,
      health: pick('none', 'slow', 'gated'),
      needs: Object.fromEntries(needed.map((other) => [other.name, conditionOf(other)])),
      port: pick(undefined, 8200 + index),
      address: pick(undefined, undefined, `${subnets[networks[0] ?? '']}.${200 + index}`),
    });
  }
  return members;
}

/** A server may not listen yet when it has started, under both tools. */
const script = `name=$1 version=$2; shift 2
note() { echo "$name $*" >>/shared/journal; }
ask() { for try in 1 2 3 4 5; do timeout 2 wget -qO- http://$1/ 2>/dev/null && return; sleep 1; done; echo -; }
note starts
echo $name >/tmp/index.html; echo $version >/tmp/version; httpd -h /tmp
trap 'sleep 1; for other; do note "at its stop got $(ask $other) from $other"; done; note stops; exit' TERM
for other; do answer=$(ask $other); note "at its start got $answer from $other"; touch /shared/$name-reached-$answer; done
sleep 4; note is warm; touch /tmp/warm
while :; do sleep 0.2; done
`;

function fileOf(members: readonly Member[], changed?: Member): string {
  const serviceOf = (member: Member) => {
    const { name, networks, health, needs, port, address } = member;
    const gates = members.filter((other) => health === 'gated' && name in other.needs);
    const files = ['/tmp/warm', ...gates.map((other) => `/shared/${other.name}-reached-${name}`)];
    return {
      image: 'ubuntu',
      command: ['sh', '/shared/run.sh', name, member === changed ? '2' : '1', ...Object.keys(needs)],
      volumes: ['./shared:/shared'],
      stop_grace_period: '30s',
      networks: Object.fromEntries(
        networks.map((each, n) => [each, n === 0 && address ? { ipv4_address: address } : {}]),
      ),
      depends_on: Object.fromEntries(Object.entries(needs).map(([other, condition]) => [other, { condition }])),
      ports: port ? [`${port}:80`] : [],
      ...(health !== 'none' && { healthcheck: { test: `ls ${files.join(' ')}`, interval: '1s', retries: 120 } }),
    };
  };
  const networks = Object.entries(subnets).map(([key, net]) => [
    key,
    { ipam: { config: [{ subnet: `${net}.0/24` }] } },
  ]);
  const services = members.map((member) => [member.name, serviceOf(member)]);
  return stringify({ services: Object.fromEntries(services), networks: Object.fromEntries(networks) });
}

/** Deploys, and waits for the step's new containers. */
async function afterUp(project: Deployment, members: readonly Member[], starts: number): Promise<Seen> {
  const output = await project.up();
  const warm = () => project.lines('journal').filter((line) => line.endsWith('is warm'));
  await project.until('the new containers are warm', () => warm().length >= starts);
  await project.untilHealthy(...members.filter(({ health }) => health !== 'none').map(({ name }) => name));
  const versions = members.map(({ name }) => `${name}/version?`);
  const seen: Seen = {};
  for (const { name, port, address } of members) {
    Object.assign(seen, await project.fetch(name, versions));
    if (port) seen[`port of ${name}`] = await project.fetchPort(port);
    if (!address) continue;
    const hasAddress = (await project.exec(name, 'ip -o address')).includes(`${address}/`);
    seen[`${name} has its address, or a warning`] = String(hasAddress || output.includes(`${name}.networks.`));
  }
  return seen;
}

function orderOf(journal: readonly string[], members: readonly Member[]): Seen {
  const edges = members.flatMap(({ name, needs }) =>
    Object.entries(needs).flatMap(([other, condition]) => {
      const awaited = `${other} ${condition === 'service_healthy' ? 'is warm' : 'starts'}`;
      // Two containers that Compose starts one after the other may write their first lines in any order.
      const isInOrder = condition === 'service_started' || journal.indexOf(awaited) < journal.indexOf(`${name} starts`);
      const stopsFirst = journal.lastIndexOf(`${name} stops`) < journal.lastIndexOf(`${other} stops`);
      return [[`${name} needs ${other}`, `starts later: ${isInOrder}, stops first: ${stopsFirst}`]];
    }),
  );
  return { ...Object.fromEntries(edges), journal: journal.toSorted().join('\n') };
}

export function seededProject(seed: number): Project {
  const members = membersOf(seed);
  const during = (step: string, seen: Seen) =>
    Object.fromEntries(Object.entries(seen).map(([question, answer]) => [`${step}: ${question}`, answer]));
  return {
    files: { 'compose.yaml': fileOf(members), 'shared/run.sh': script },
    async observe(project) {
      const first = await afterUp(project, members, members.length);
      project.folder.write({ 'compose.yaml': fileOf(members, members[seed % members.length]) });
      const second = await afterUp(project, members, members.length + 1);
      await project.down();
      const journal = () => project.lines('journal');
      const count = (word: string) => journal().filter((line) => line.endsWith(word)).length;
      await project.until('all have stopped', () => count('stops') === count('starts'));
      return { ...during('up', first), ...during('change', second), ...orderOf(journal(), members) };
    },
  };
}
