/** Programs behind published ports. */

import { renewCommand } from '../../causes/remedies.ts';
import { isLoopback } from '../../model/connection-facts.ts';
import type { ContainerFacts, PublicationFacts } from '../../model/facts.ts';
import type { Explanation, Finding } from '../../model/findings.ts';
import { clientOf, isIngress } from '../failures.ts';
import { findingKind } from '../kind.ts';
import { shortName, type View } from '../view.ts';
import { mismatchOf } from './listening.ts';

/** Most programs open their port within the first time. Some, such as GitLab, need almost the second one. */
const startMs = { usual: 30_000, longest: 300_000 } as const;

type Problem = Explanation & { readonly subject: string; readonly program: string };

/** A problem of one or more containers. */
interface Candidate {
  readonly problem: Problem;
  readonly ports: string;
  readonly names: string[];
  /** How long the oldest of them has run. */
  longestMs: number;
}

export function checkListener({ hosts }: View): Finding[] {
  const findings = new Map<string, Candidate>();
  for (const { containers, time } of hosts) {
    for (const container of containers) {
      const runsFor = container.takesTraffic && container.started !== null ? time - container.started : 0;
      for (const port of runsFor > startMs.usual ? container.publishes : []) {
        const problem = problemOf(container, port);
        if (problem === undefined) continue;
        const ports = `published port ${port.publishedPort}, which leads to port ${port.targetPort}`;
        const finding = findings.get(problem.subject) ?? { problem, ports, names: [], longestMs: 0 };
        findings.set(problem.subject, finding);
        finding.names.push(shortName(container));
        finding.longestMs = Math.max(finding.longestMs, runsFor);
      }
    }
  }
  const queues = hosts.flatMap(({ containers }) => containers.flatMap(fullQueues));
  return [...[...findings.values()].map((each) => notListening(each)), ...queues];
}

const notListening = findingKind(
  {
    name: 'published-port-not-listening',
    check: 'listener',
    reports:
      'no program listens behind a published port, or only at an address to which the port does not lead. For five minutes, that is a note, unless the ports are reversed or the protocol is wrong',
    explains: ['traffic'],
  },
  ({ problem: { program, ...problem }, ports, names, longestMs }: Candidate) => ({
    // A slow start does not explain a mistake that the sockets show.
    severity: longestMs > startMs.longest || problem.because !== undefined ? 'warn' : 'note',
    ...problem,
    affects: `${ports} of ${names.sort().join(', ')}`,
    about: { services: [program] },
  }),
);

const fullQueues = (container: ContainerFacts): Finding[] =>
  (container.fullQueues ?? []).map(({ port, waiting }) => queueFull(container, port, waiting));

const queueFull = findingKind(
  {
    name: 'queue-full',
    check: 'listener',
    reports: "a program's queue of waiting connections is full",
    explains: ['traffic'],
  },
  (container: ContainerFacts, port: number, waiting: number) => {
    const name = shortName(container);
    return {
      severity: 'warn',
      subject: `${name} does not accept connections to port ${port}`,
      affects: `clients of ${name}: their connections time out`,
      seen: `${waiting} connections wait for the program, and its queue is full`,
      possible: [
        {
          cause: 'the program is stuck',
          test: `on its host, it uses no processor time: docker stats --no-stream ${container.name}`,
          remedy: renewCommand(container),
        },
        {
          cause: 'the program is overloaded, or its backlog is too small',
          test: 'the same command shows that it works',
          remedy: 'add replicas, or raise its backlog',
        },
      ],
      about: { services: [clientOf(container)] },
    };
  },
);

/**
 * Programs open the ports of a range on demand: FTP for each passive transfer, RTP for each call. Two neighbours, such as
 * 8080 and 8081, are not a range.
 */
function isInRange({ protocol, targetPort }: PublicationFacts, all: readonly PublicationFacts[]): boolean {
  const has = (distance: number): boolean =>
    all.some((other) => other.protocol === protocol && other.targetPort === targetPort + distance);
  return has(-1) ? has(-2) || has(1) : has(1) && has(2);
}

/** Describes the service, and not the container: all its tasks usually have the same problem. */
function problemOf(container: ContainerFacts, publication: PublicationFacts): Problem | undefined {
  const { name, service, publishes, filtersPackets } = container;
  const { protocol, targetPort, listeners } = publication;
  if (protocol === 'sctp') return undefined;
  const program = service || name;
  const [first] = listeners;
  if (first === undefined) {
    if (filtersPackets || isInRange(publication, publishes)) return undefined;
    const mismatch = mismatchOf(container, publication);
    const subject = `nothing listens on port ${targetPort}/${protocol} of ${program}`;
    if (mismatch !== undefined) return { program, subject, ...mismatch };
    const others = [...new Set(container.listening?.map(({ port }) => port))].join(', ');
    const logs = `docker ${service === '' ? '' : 'service '}logs ${program}`;
    return {
      program,
      subject,
      ...(others !== '' && { seen: `it listens on TCP port ${others}` }),
      remedy: logs,
    };
  }
  const remedy = `make the program listen on 0.0.0.0:${targetPort}`;
  if (listeners.every(({ address }) => isLoopback(address)))
    return { program, subject: `${program} listens only on ${first.address}:${targetPort}`, remedy };
  // No published port leads to a task's address on another overlay network.
  const others = container.endpoints.some(isIngress) ? container.endpoints.filter((each) => !isIngress(each)) : [];
  const isElsewhere = (address: string): boolean =>
    isLoopback(address) || others.some((each) => each.address === address);
  if (!listeners.every(({ address }) => isElsewhere(address))) return undefined;
  const subject = `${program} listens on port ${targetPort} only at an address to which its published port does not lead`;
  return { program, subject, seen: `${shortName(container)} listens only on ${first.address}:${targetPort}`, remedy };
}
