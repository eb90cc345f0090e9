/** The advice that fits the reason for which a service's tasks fail or wait. */
import { evidenceIn, memoryLimitIn } from '../../../base/containers/evidence.ts';
import { shellWord } from '../../../base/text/shell-word.ts';
import { bytesSize } from '../../../base/text/size.ts';
import type { ReplicaFacts } from '../facts.ts';
import type { PlacementFacts } from '../task-facts.ts';

/** `cause` adds to the task's error. */
interface Advice {
  readonly remedy: string;
  readonly cause?: string;
}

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

/** @param limit that the container has reached; 0 if the host ran out. */
export function memoryRemedy({ service, name, hostname }: Owner, limit: number): string {
  const largest = `on ${hostname}: ps -eo rss,pid,comm --sort=-rss | head`;
  if (limit === 0) return `find what takes the host's memory, and limit or move it: ${largest}`;
  const raised = Math.max(2 * limit, leastRaisedMemory);
  if (service !== '') return update(service, `--limit-memory ${mebibytes(raised)}`);
  return `on ${hostname}: docker update --memory ${mebibytes(raised)} --memory-swap ${mebibytes(2 * raised)} ${name}`;
}

/** @param hostname of the node on which the task failed. @returns undefined if its error suggests nothing. */
export function adviceFor(service: string, replicas: ReplicaFacts, hostname: string): Advice | undefined {
  const { error, placement, canRollBack } = replicas;
  if (placement) return placementAdvice(service, error, placement);
  if (/^waiting for the (mount|path) /.test(error))
    return { remedy: `on ${hostname}, check the server or the disk of that mount. The tasks start when it answers` };
  const evidence = evidenceIn(error);
  const limit = memoryLimitIn(evidence ?? '');
  if (limit !== undefined) return { remedy: memoryRemedy({ service, name: service, hostname }, limit) };
  const rollback = canRollBack ? `docker service rollback ${service}` : undefined;
  const advice = (remedy: string, cause?: string): Advice => ({ remedy: rollback ?? remedy, ...(cause && { cause }) });
  // The second is in the container's log, because the runtime has handed over to it by then.
  if (/no matching manifest for|: exec format error$/i.test(error))
    return advice(
      `build the image for the processor of ${hostname}, or: ${update(service, `--constraint-add node.hostname!=${shellWord(hostname)}`)}`,
      `the program is not made for the processor of ${hostname}, or is a script without #!`,
    );
  // The runtime has found the file, and the kernel has not found what runs it.
  const [, file] = /exec (\S+): no such file or directory$/.exec(evidence ?? '') ?? [];
  if (file !== undefined)
    return advice(
      `give ${file} Unix line ends, or add its interpreter, and build the image again`,
      `${file} exists, but its interpreter does not: a script has Windows line ends (CRLF), or the image lacks the program after #! or the C library`,
    );
  const known = evidence === undefined ? startAdvice(service, error, hostname) : undefined;
  if (known) return known.isOfSpec ? advice(known.remedy) : { remedy: known.remedy };
  if (evidence !== undefined && /^health check: /.test(evidence))
    return advice(
      `repair what the check reports. If the program only needs longer to start: ${update(service, '--health-start-period 5m')}`,
    );
  return rollback === undefined ? undefined : { remedy: rollback };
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

function placementAdvice(service: string, error: string, facts: PlacementFacts): Advice | undefined {
  const { unsatisfied, unavailable, shortage } = facts;
  const [constraint] = unsatisfied;
  if (constraint !== undefined) {
    const [, key, value] = /^\s*node\.labels\.(\S+?)\s*==\s*(.*?)\s*$/.exec(constraint) ?? [];
    const label = `label the node that is meant: docker node update --label-add ${shellWord(`${key}=${value}`)} NODE`;
    const lift = `any node will do: ${update(service, `--constraint-rm ${shellWord(constraint)}`)}`;
    return {
      cause: `no node satisfies ${unsatisfied.join(', or ')}`,
      remedy: key ? `${label}; if ${lift}` : `if ${lift}`,
    };
  }
  if (unavailable) {
    const { node, state } = unavailable;
    const activate = `docker node update --availability active ${shellWord(node)}`;
    return {
      cause: `${node} could run it, but is ${state}`,
      remedy: state === 'down' ? `start ${node} again` : activate,
    };
  }
  if (shortage && error.includes('insufficient resources')) return shortageAdvice(service, shortage);
  if (error.includes('max replicas per node'))
    return { remedy: `add a node, or allow more tasks on each: ${update(service, '--replicas-max-per-node 0')}` };
  if (error.includes('unsupported platform'))
    return { remedy: `build the image for the nodes' processors; then: ${update(service, '--image IMAGE')}` };
  if (error.includes('host-mode port already in use'))
    return { remedy: `a port of mode host allows one task on each node: add a node, or scale ${service} down` };
  return undefined;
}

function shortageAdvice(service: string, shortage: NonNullable<PlacementFacts['shortage']>): Advice {
  const { resource, reserved, node, left, total, fitting } = shortage;
  const text = resource === 'memory' ? bytesSize : (cpus: number): string => `${Number(cpus.toFixed(2))} CPUs`;
  const cause = `a task reserves ${text(reserved)}, and ${node} offers ${text(left)} of its ${text(total)}`;
  // Half leaves room for an update that starts first, and for other services.
  const lower = fitting / 2;
  if (lower < leastReserved[resource])
    return { cause, remedy: 'add a node, or lower the reservations of other services' };
  const value = resource === 'memory' ? mebibytes(lower) : Math.floor(lower * 100) / 100;
  return { cause, remedy: update(service, `--reserve-${resource} ${value}`) };
}
