/** The advice that fits the reason for which a service's tasks fail or wait. */

import { completedText, evidenceIn, memoryLimitIn } from '../../../base/containers/evidence.ts';
import { waitsInWords } from '../../../base/containers/older-words.ts';
import { isRefusedBy, type Wait } from '../../../base/containers/task-waits.ts';
import { shellWord } from '../../../base/text/shell-word.ts';
import { bytesSize } from '../../../base/text/size.ts';
import type { ReplicaFacts } from '../../model/facts.ts';
import type { Explanation, Possibility } from '../../model/findings.ts';
import type { PlacementFacts } from '../../model/task-facts.ts';
import { aboutContainer, shortName } from '../view.ts';

/** It adds to the task's error, which is what was seen. */
type Advice = Explanation;

export interface Owner {
  /** '' for a standalone container. */
  readonly service: string;
  readonly name: string;
  readonly hostname: string;
}

const mebibyte = 2 ** 20;
/** Doubling a tiny limit would take many rounds. */
const leastRaisedMemory = 256 * mebibyte;
/** The runtime rejects a smaller reservation of memory. */
const leastReserved = { memory: 6 * mebibyte, cpu: 0.01 } as const;

export const update = (service: string, flags: string): string => `docker service update ${flags} ${service}`;
export const mebibytes = (bytes: number): string => `${Math.floor(bytes / mebibyte)}m`;

/** For settings that a container cannot change. */
export const recreate = ({ service, name, hostname }: Owner, ofService: string, ofContainer: string): string =>
  service === '' ? `on ${hostname}, create ${name} again with ${ofContainer}` : update(service, ofService);

/** @returns the texts that name a container in this state. The subject is the same for all tasks of a service. */
export function sufferer(owner: Owner, state: string) {
  const place = `${shortName(owner)} on ${owner.hostname}`;
  const subject = `${owner.service || `container ${place}`} ${state}`;
  return { subject, affects: place, about: aboutContainer(owner, owner.hostname) };
}

/** @param limit that the container has reached; 0 if the host ran out. */
export function memoryRemedy({ service, name, hostname }: Owner, limit: number): string {
  const largest = `on ${hostname}: ps -eo rss,pid,comm --sort=-rss | head`;
  if (limit === 0) return `find what takes the host's memory, and limit or move it: ${largest}`;
  const raised = Math.max(2 * limit, leastRaisedMemory);
  if (service !== '') return update(service, `--limit-memory ${mebibytes(raised)}`);
  return `on ${hostname}: docker update --memory ${mebibytes(raised)} --memory-swap ${mebibytes(2 * raised)} ${name}`;
}

export const waitOf = ({ wait, error }: ReplicaFacts): Wait | undefined => wait ?? waitsInWords(error)[0];

/** @param hostname of the node on which the task failed. @returns undefined if its error suggests nothing. */
export function adviceFor(service: string, replicas: ReplicaFacts, hostname: string): Advice | undefined {
  const { error, placement, canRollBack } = replicas;
  if (placement) return placementAdvice(service, waitOf(replicas), placement);
  if (waitOf(replicas)?.kind === 'mount')
    return { remedy: `on ${hostname}, check the server or the disk of that mount. The tasks start when it answers` };
  const evidence = evidenceIn(error);
  const limit = memoryLimitIn(evidence ?? '');
  if (limit !== undefined) return { remedy: memoryRemedy({ service, name: service, hostname }, limit) };
  const rollback = canRollBack ? `docker service rollback ${service}` : undefined;
  const advice = (remedy: string): Advice => ({ remedy: rollback ?? remedy });
  const possible = programFaults(service, error, hostname);
  if (possible) return { possible, ...(rollback && { remedy: rollback }) };
  if (/no matching manifest for/i.test(error))
    return {
      because: `the image is not made for the processor of ${hostname}`,
      remedy: rollback ?? otherProcessor(service, hostname),
    };
  const known = evidence === undefined ? startAdvice(service, error, hostname) : undefined;
  if (known) return known.isOfSpec ? advice(known.remedy) : { remedy: known.remedy };
  if (evidence !== undefined && /^health check: /.test(evidence))
    return advice(
      `repair what the check reports. If the program only needs longer to start: ${update(service, '--health-start-period 5m')}`,
    );
  return rollback === undefined ? undefined : { remedy: rollback };
}

const otherProcessor = (service: string, hostname: string): string =>
  `build the image for the processor of ${hostname}, or: ${update(service, `--constraint-add node.hostname!=${shellWord(hostname)}`)}`;

/** @returns the causes of an error that has several. The kernel's errors are in the container's log. */
function programFaults(service: string, error: string, hostname: string): Possibility[] | undefined {
  if (error === completedText) return earlyEnds(service, hostname);
  if (/: exec format error$/i.test(error))
    return [
      {
        cause: `the program is not made for the processor of ${hostname}`,
        test: `on ${hostname}: docker image inspect --format '{{.Architecture}}' IMAGE differs from dpkg --print-architecture`,
        remedy: otherProcessor(service, hostname),
      },
      {
        cause: 'it is a script without #!',
        test: 'in the sources of the image: head -1 SCRIPT does not begin with #!',
        remedy: 'give it a first line such as #!/bin/sh, and build the image again',
      },
    ];
  if (
    /permission denied|\bEACCES\b/i.test(evidenceIn(error) ?? '') &&
    !/^health check: |exec \S+: perm/.test(evidenceIn(error) ?? '')
  )
    return denials(service, hostname);
  if (/^health check: .*(refused|(could ?n.t|can.t|failed to) connect)/i.test(evidenceIn(error) ?? ''))
    return refusedChecks(service);
  // The runtime has found the file, and the kernel has not found what runs it.
  const [, file] = /exec (\S+): no such file or directory$/.exec(evidenceIn(error) ?? '') ?? [];
  if (file === undefined) return undefined;
  const firstLine = `docker run --rm --entrypoint head IMAGE -n 1 ${shellWord(file)} | cat -v | cut -c -80`;
  return [
    {
      cause: `${file} is a script with Windows line ends (CRLF)`,
      test: `${firstLine} ends with ^M`,
      remedy: `give ${file} Unix line ends, and build the image again`,
    },
    {
      cause: `the image lacks the interpreter of ${file}: the program after #!, or the C library`,
      test: `${firstLine} names a program that the image lacks, or shows ELF`,
      remedy: 'add the interpreter, and build the image again',
    },
  ];
}

/** The kernel kills all other processes of a container with the first one, so nobody sees whether there were any. */
function earlyEnds(service: string, hostname: string): Possibility[] {
  const command = `on ${hostname}: docker ps -a --no-trunc --filter label=com.docker.swarm.service.name=${service} --format '{{.Command}}'`;
  return [
    {
      cause: 'the program goes to the background, and the container ends with its first process',
      test: `${command} shows a server that detaches, or a script that starts one`,
      remedy: `keep it in the foreground, with an option such as -f or "daemon off;": ${update(service, '--args ARGUMENTS')}`,
    },
    {
      cause: 'the command is a shell, which ends without a terminal',
      test: 'the same command shows only a shell, such as sh or bash',
      remedy: `name the program, or: ${update(service, '--tty')}`,
    },
    {
      cause: 'the command has done its work, and should be a job',
      test: `docker service logs --tail 20 ${service} shows the finished work`,
      remedy: `create it with --mode replicated-job, or: ${update(service, '--restart-condition on-failure')}`,
    },
  ];
}

/** For a task that has no running container. `isOfSpec`: the previous spec may not have the fault. */
function startAdvice(
  service: string,
  error: string,
  hostname: string,
): { remedy: string; isOfSpec?: true } | undefined {
  const [, source] = /source path (?:not found|does not exist): (.+)/.exec(error) ?? [];
  // An empty directory would let a database start without its data.
  if (source !== undefined)
    return { remedy: `on ${hostname}, mount or restore ${source}. For a new directory: mkdir -p ${shellWord(source)}` };
  if (/^starting container failed: .*exec: ".*(executable file not found|no such file|permission denied)/.test(error))
    return {
      remedy: `name a program that the image can run: ${update(service, '--entrypoint PROGRAM')}`,
      isOfSpec: true,
    };
  const [, image] = /^No such image: (\S+?):? /.exec(`${error} `) ?? [];
  if (image === undefined) return undefined;
  const login = `docker login REGISTRY; ${update(service, '--with-registry-auth --force')}`;
  if (/toomanyrequests/.test(error)) return { remedy: `wait for the registry's limit to end, or log in: ${login}` };
  if (/access denied|unauthorized|denied:|no basic auth/.test(error))
    return { remedy: `if the image's name is right, give the nodes your login: ${login}` };
  if (/manifest unknown/.test(error))
    return { remedy: `push ${image}, or name another: ${update(service, '--image IMAGE')}`, isOfSpec: true };
  return { remedy: `on ${hostname}: docker pull ${shellWord(image)}`, isOfSpec: true };
}

function placementAdvice(service: string, wait: Wait | undefined, facts: PlacementFacts): Advice | undefined {
  const { unsatisfied, unavailable, shortage } = facts;
  const [constraint] = unsatisfied;
  if (constraint !== undefined) {
    const [, key, value] = /^\s*node\.labels\.(\S+?)\s*==\s*(.*?)\s*$/.exec(constraint) ?? [];
    const label = `label the node that is meant: docker node update --label-add ${shellWord(`${key}=${value}`)} NODE`;
    const lift = `any node will do: ${update(service, `--constraint-rm ${shellWord(constraint)}`)}`;
    return {
      because: `no node satisfies ${unsatisfied.join(', or ')}`,
      remedy: key ? `${label}; if ${lift}` : `if ${lift}`,
    };
  }
  if (unavailable) {
    const { node, state } = unavailable;
    const activate = `docker node update --availability active ${shellWord(node)}`;
    return {
      because: `${node} could run it, but is ${state}`,
      remedy: state === 'down' ? `start ${node} again` : activate,
    };
  }
  if (shortage && isRefusedBy(wait, 'resources')) return shortageAdvice(service, shortage);
  if (isRefusedBy(wait, 'max-replicas'))
    return { remedy: `add a node, or allow more tasks on each: ${update(service, '--replicas-max-per-node 0')}` };
  if (isRefusedBy(wait, 'platform'))
    return { remedy: `build the image for the nodes' processors; then: ${update(service, '--image IMAGE')}` };
  if (isRefusedBy(wait, 'host-port'))
    return { remedy: `a port of mode host allows one task on each node: add a node, or scale ${service} down` };
  return undefined;
}

function shortageAdvice(service: string, shortage: NonNullable<PlacementFacts['shortage']>): Advice {
  const { resource, reserved, node, left, total, fitting } = shortage;
  const text = resource === 'memory' ? bytesSize : (cpus: number): string => `${Number(cpus.toFixed(2))} CPUs`;
  const because = `a task reserves ${text(reserved)}, and ${node} offers ${text(left)} of its ${text(total)}`;
  // Half leaves room for an update that starts first, and for other services.
  const lower = fitting / 2;
  if (lower < leastReserved[resource])
    return { because, remedy: 'add a node, or lower the reservations of other services' };
  const value = resource === 'memory' ? mebibytes(lower) : Math.floor(lower * 100) / 100;
  return { because, remedy: update(service, `--reserve-${resource} ${value}`) };
}

/** For a program that has printed "permission denied" before it ended. */
const denials = (service: string, hostname: string): Possibility[] => [
  {
    cause: "a volume, a mounted path or a socket has another owner than the program's user",
    test: `on ${hostname}, compare the user of ${service} with the owner of what it mounts: ls -lnd PATH`,
    remedy: 'give the path to that user with chown, or run the service with the user or group of the path',
  },
  {
    cause: 'the program lacks a capability, or AppArmor or SELinux stops it',
    test: `on ${hostname}: journalctl -k | grep -i denied`,
  },
];

/** For a health check that cannot connect. */
const refusedChecks = (service: string): Possibility[] => [
  {
    cause: 'the program needs longer to start, or has failed to',
    test: `its log does not say yet that it listens: docker service logs --tail 20 ${service}`,
    remedy: update(service, '--health-start-period 5m'),
  },
  {
    cause:
      'the check asks at localhost, which may be ::1, while the program listens only on IPv4; or it asks at another port',
    test: `compare the check with the address and port in that log: docker service inspect --pretty ${service}`,
    remedy: "let the check ask 127.0.0.1, at the program's own port instead of the published one",
  },
];
