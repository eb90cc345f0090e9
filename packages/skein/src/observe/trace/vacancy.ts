/** Why a virtual IP or a published port leads to no task. Pure. */
import type { Vacancy } from '../../net/balancer/index.ts';
import type { Cause, Protocol } from '../model/trace.ts';
import { type Destination, shortName } from './directory.ts';
import { here, timeLeft } from './wording.ts';

const maximumNames = 4;

export const hasNoTask = ({ leftMs, refuses }: Vacancy): boolean => leftMs > 0 || refuses;

/** @param tasks those of the service that run. */
export function vacancyCause(
  node: string,
  place: string,
  { service, leftMs }: Vacancy,
  tasks: readonly Destination[],
  protocol: Protocol,
): Cause {
  const warming = tasks.filter(({ warmsUp }) => warmsUp).map(({ name }) => shortName(name));
  const names = warming.slice(0, maximumNames).join(', ');
  const fix = `docker service ps --no-trunc ${service}`;
  if (leftMs === 0) {
    const text = `${service} has no task, so ${protocol === 'tcp' ? 'connections' : 'datagrams'} are refused`;
    return {
      hops: [here(node, place, text)],
      because: 'no task is running and healthy, and connections no longer wait for one',
      fix,
    };
  }
  const because = names === '' ? 'no task runs, but one is on its way' : `no new task listens yet: ${names}`;
  if (protocol === 'udp')
    return { hops: [here(node, place, `datagrams are refused until a task of ${service} listens`)], because, fix };
  const hop = here(node, place, `the connection waits for a task of ${service} (${timeLeft(leftMs)})`);
  return { hops: [hop], because, fix: `if it takes too long: ${fix}`, waitsMs: leftMs };
}
