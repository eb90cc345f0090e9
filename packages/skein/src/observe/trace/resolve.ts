/** Finds the tasks behind a name, as the source sees them, and compares them with what the manager knows. Pure. */

import { isIP } from 'node:net';
import { proxyName } from '../../base/labels/index.ts';
import { similarNames } from '../../base/text/similar-names.ts';
import type { Vacancy } from '../../net/balancer/index.ts';
import type { Cause, Family, KnownName } from '../model/trace.ts';
import { type Destination, shortName } from './directory.ts';
import type { NameAnswer } from './lookup.ts';
import { here } from './wording.ts';

export interface Resolution {
  /** One sentence for users. */
  readonly text: string;
  readonly tasks: readonly Destination[];
  /** Addresses that belong to no task. They are outside of the cluster, unless `cause` says otherwise. */
  readonly others: readonly string[];
  readonly cause?: Cause | undefined;
  /** The target is a virtual IP that leads to no task. */
  readonly vacancy?: Vacancy | undefined;
}

export interface NameContext {
  readonly node: string;
  /** Short name of the source, and its networks. */
  readonly source: string;
  readonly networks: readonly { readonly id: string; readonly name: string }[];
  readonly family: Family;
  readonly destinations: readonly Destination[];
  /** The virtual IPs on these networks that lead to no task. */
  readonly vacancies?: readonly Vacancy[];
  /** Undefined on workers, and for names that the manager does not know. */
  readonly known: KnownName | undefined;
  /** All names that the manager knows, for suggestions. */
  readonly names: readonly string[];
}

/** @returns the task or container with this name, without a lookup. Users write `web.1`, which DNS does not know. */
export function directTarget(target: string, { node, destinations, family }: NameContext): Resolution | undefined {
  const isMeant = ({ name, addresses }: Destination): boolean =>
    isIP(target) === 0 ? shortName(name) === target && name !== target : addresses[family] === target;
  const found = destinations.filter(isMeant);
  if (found.length === 0) return undefined;
  // It may have an IPv6 address on only one of several common networks.
  const tasks = found.filter(({ addresses }) => addresses[family] !== '');
  const [task] = tasks;
  if (task === undefined) {
    const hop = here(
      node,
      'name',
      `${target} has no ${family === 'ipv6' ? 'IPv6' : 'IPv4'} address that other nodes know`,
    );
    return { text: '', tasks, others: [], cause: { hops: [hop] } };
  }
  const owner = shortName(task.name);
  const text = isIP(target) === 0 ? `${owner} has the address ${task.addresses[family]}.` : `${target} is ${owner}.`;
  return { text, tasks, others: [] };
}

/** @returns the tasks behind an address, if it is a virtual IP. */
export function virtualTarget(address: string, context: NameContext): Resolution | undefined {
  const { destinations, vacancies = [], family } = context;
  const isVirtual =
    vacancies.some(({ key }) => key === address) ||
    destinations.some(({ virtualIps }) => virtualIps[family] === address);
  return isVirtual ? resolve(address, { addresses: [address], outcome: 'answered' }, context) : undefined;
}

export function resolve(target: string, answer: NameAnswer, context: NameContext): Resolution {
  const { destinations, family, known } = context;
  if (answer.outcome !== 'answered')
    return { text: '', tasks: [], others: [], cause: notFound(target, answer, context) };
  const { addresses } = answer;
  const behind = destinations.filter((each) => addresses.includes(each.virtualIps[family]));
  const cause = stale(target, addresses, context, known);
  const vacancy = context.vacancies?.find(({ key }) => addresses.includes(key));
  const serving = behind.filter(({ warmsUp }) => !warmsUp);
  if (vacancy !== undefined && cause === undefined && serving.length === 0) {
    const text = `${leadsTo(target, vacancy.key)} the virtual IP of ${vacancy.service}.`;
    return { text, tasks: behind, others: [], vacancy };
  }
  const unheard = behind.length === 0 && cause === undefined ? withoutRecords(addresses, context) : undefined;
  if (unheard !== undefined) return { text: '', tasks: [], others: [], cause: unheard };
  const chosen = serving.length > 0 ? serving : behind;
  const tasks = behind.length > 0 ? chosen : destinations.filter((each) => addresses.includes(each.addresses[family]));
  const isTask = (address: string): boolean =>
    tasks.some((each) => each.virtualIps[family] === address || each.addresses[family] === address);
  const others = addresses.filter((address) => !isTask(address));
  const warming = behind.filter((each) => !chosen.includes(each)).map(({ name }) => shortName(name));
  const note = warming.length > 0 ? ` Not listening yet: ${warming.join(', ')}.` : '';
  const text = sentence(target, addresses, tasks, behind.length > 0) + note;
  if (cause === undefined) return { text, tasks, others };
  // Only the tasks that exist are worth a probe.
  const exists = (task: Destination): boolean =>
    known?.tasks.some((each) => each.addresses.includes(task.addresses[family])) ?? true;
  return { text: '', tasks: tasks.filter(exists), others: [], cause };
}

/** @returns a cause if an address is the virtual IP of a service whose tasks run, although the gossip knows none. */
function withoutRecords(addresses: readonly string[], { node, known }: NameContext): Cause | undefined {
  const virtualIp = known?.networks.find((each) => addresses.includes(each.virtualIp))?.virtualIp;
  const nodes = [...new Set(known?.tasks.map((task) => task.node))].join(', ');
  if (known === undefined || virtualIp === undefined || nodes === '') return undefined;
  return {
    hops: [
      here(node, 'balance', `${virtualIp} is the virtual IP of ${known.name}, but this node knows none of its tasks`, [
        `they run on ${nodes}`,
      ]),
    ],
    possible: [
      { cause: `the gossip between ${node} and ${nodes} fails`, test: 'skein doctor --only control,members,records' },
      { cause: 'the tasks have just started', test: 'the same trace works in some seconds' },
    ],
  };
}

const leadsTo = (target: string, address: string): string =>
  target === address ? `${address} is` : `"${target}" resolves to ${address},`;

function sentence(
  target: string,
  addresses: readonly string[],
  tasks: readonly Destination[],
  isVirtual: boolean,
): string {
  const count = `${tasks.length} ${tasks.length === 1 ? 'task' : 'tasks'}`;
  const [first = ''] = addresses;
  const method = tasks.some(({ isSteered }) => isSteered) ? 'chosen by its labels skein.balance' : 'round robin';
  const services = [...new Set(tasks.map(({ service }) => service).filter(Boolean))].sort();
  if (services.length > 1)
    return `"${target}" resolves to ${addresses.join(', ')}: ${services.length} services have this name (${services.join(', ')}), and clients reach any of them.`;
  if (isVirtual) return `${leadsTo(target, first)} a virtual IP for ${count} (${method}).`;
  if (tasks.length > 0) return `"${target}" resolves to ${addresses.join(', ')}.`;
  return `"${target}" resolves to ${addresses.join(', ')}, outside of the cluster.`;
}

function notFound(target: string, { outcome }: NameAnswer, context: NameContext): Cause {
  const { node, source, networks, known, names, destinations } = context;
  // A name without a dot is meant for a service, so the servers outside of the cluster do not matter.
  if (outcome === 'no answer' && known === undefined && target.includes('.')) {
    return {
      hops: [here(node, 'name', `the DNS server at 127.0.0.11 does not answer for "${target}"`)],
      possible: [
        {
          cause: 'the DNS servers for names outside of the cluster fail',
          test: `on ${node}, this fails, too: getent hosts ${target}`,
          remedy: `check the DNS servers in /etc/resolv.conf on ${node}`,
        },
        { cause: `${node} is overloaded`, test: 'skein doctor --only host,names' },
      ],
    };
  }
  if (known !== undefined && !known.networks.some(({ id }) => networks.some((own) => own.id === id))) {
    const names = (list: readonly { readonly name: string }[]): string =>
      list.map(({ name }) => name).join(', ') || 'none';
    const [service = source] = source.split('.');
    const network = known.networks.find(({ name }) => name !== proxyName);
    return {
      hops: [
        here(node, 'name', `"${target}" is not found: it shares no network with ${service}`, [
          `networks of ${target}: ${names(known.networks)}`,
          `networks of ${service}: ${names(networks)}`,
        ]),
      ],
      because: 'a container finds only names on its own networks',
      fix: network
        ? `docker service update --network-add ${network.name} ${service}`
        : `docker service update --network-add NETWORK ${target}`,
    };
  }
  if (known !== undefined && known.tasks.length === 0) {
    return {
      hops: [here(node, 'name', `"${target}" is not found: the service has no running task`)],
      fix: `docker service ps --no-trunc ${known.name}`,
    };
  }
  if (target.endsWith('.docker.internal'))
    return {
      hops: [here(node, 'name', `"${target}" is not found`)],
      because: 'only Docker Desktop defines this name by itself',
      fix: `give ${source} the extra host ${target}:host-gateway`,
    };
  const candidates = [...names, ...destinations.flatMap(({ name, service }) => [service, shortName(name)])];
  const similar = similarNames(target, candidates);
  return {
    hops: [
      here(
        node,
        'name',
        `"${target}" is not found`,
        similar.length > 0 ? [`similar names: ${similar.join(', ')}`] : undefined,
      ),
    ],
    fix: known === undefined ? forUnknown(target, source) : `restart skeind on ${node}`,
  };
}

const forUnknown = (target: string, source: string): string =>
  target.replace(/^tasks\./, '').includes('.')
    ? `check its record in DNS. If only the host's /etc/hosts has it, give it to ${source} as an extra host`
    : 'docker service ls shows the names of all services';

/** Compares the answer with the manager's. */
function stale(
  target: string,
  addresses: readonly string[],
  { node, networks, family, destinations }: NameContext,
  known: KnownName | undefined,
): Cause | undefined {
  if (known === undefined || family === 'ipv6') return undefined;
  const shared = known.networks.filter(({ id }) => networks.some((own) => own.id === id));
  // The source means something else by this name.
  if (shared.length === 0) return undefined;
  const byTask = target.startsWith('tasks.');
  const virtualIps = shared.flatMap(({ virtualIp }) => (virtualIp === '' || byTask ? [] : [virtualIp]));
  const expected = virtualIps.length > 0 ? virtualIps : known.tasks.flatMap((task) => task.addresses);
  // The name may also be an alias of another service.
  const others = destinations.filter(({ service }) => service !== known.name);
  const isAlias = (address: string): boolean =>
    others.some((other) => other.virtualIps.ipv4 === address || other.addresses.ipv4 === address);
  const wrong = addresses.filter((address) => !expected.includes(address) && !isAlias(address));
  if (expected.length === 0 || wrong.length === 0) return undefined;
  return {
    hops: [
      here(node, 'name', `"${target}" resolves to ${addresses.join(', ')}`, [
        `should be ${expected.slice(0, 4).join(', ')}`,
      ]),
    ],
    because: `a record of ${wrong.join(', ')} in gossip is out of date`,
    fix: 'restart skeind on the node that published it; its containers keep running',
  };
}
