/** outside: follows a container's packets to an address that belongs to no task, and the replies. */
import { normalizeAddress, Prefix } from '@skein/netlink';
import type { Member } from '../../../base/policy/index.ts';
import type { ContainerReport } from '../../../net/sandbox/index.ts';
import { addressesOf } from '../../facts/host.ts';
import type { TracedTask, TraceRequest } from '../../model/trace.ts';
import type { TracedHost } from '../host.ts';
import { ruleOnOutside } from '../policy.ts';
import { tryAddress } from './trial.ts';
import { explainTrial, problemOf } from './verdict.ts';

/** A name may have more. Each address takes sockets and a program in the kernel. */
const maximumAddresses = 8;

type Asked = Pick<TraceRequest, 'port' | 'protocol' | 'hops'>;

export const traceAddresses = (
  host: TracedHost,
  container: ContainerReport,
  addresses: readonly string[],
  request: Asked,
): Promise<TracedTask[]> =>
  Promise.all(addresses.slice(0, maximumAddresses).map((each) => traceAddress(host, container, each, request)));

/** Asks policy first: neither the container nor its host may contact a server that a rule keeps the container away from. */
export async function traceAddress(
  host: TracedHost,
  container: ContainerReport,
  address: string,
  request: Asked,
): Promise<TracedTask> {
  const { port, protocol, hops } = request;
  const client: Member | undefined = container.service && {
    name: container.service.name,
    stack: '',
    standalone: false,
  };
  const ends = { client, address, isHost: addressesOf(host.host).includes(normalizeAddress(address)) };
  const ruleOn = (asked: Pick<TraceRequest, 'port' | 'protocol'>) =>
    ruleOnOutside(host.rules?.(), host.hostname, ends, asked);
  const { denied, note } = ruleOn(request);
  const traced = { name: address, address, node: '-', path: 'outside', replyUs: null, fullSizeUs: null } as const;
  // No egress rule applies to an address on one of the container's overlay networks, but the host would reach beyond them.
  const isInside = container.endpoints.some((each) => !each.isLocal && Prefix.parse(each.address).contains(address));
  if (denied && !isInside) return { ...traced, ...denied };
  if (port === 0 || protocol === 'udp') return { ...traced, state: 'failed', problem: 'give a TCP port to probe it' };
  // A denied or audited ping would appear as the program's own attempt.
  const forPing = ruleOn({ port: 0, protocol });
  const trial = await tryAddress(host, container, {
    address,
    port,
    mayPing: !forPing.denied && forPing.note === '',
    mayAskHost: !denied,
  });
  if (trial === undefined)
    return {
      ...traced,
      state: 'failed',
      problem: `the container has no way out${address.includes(':') ? ' over IPv6' : ''}`,
    };
  const [small, large] = trial.container.pings?.answered ?? [];
  const problem = problemOf(trial);
  const hangs = () => host.stalledConnections?.(container.containerId).some((each) => each.address === address);
  // Some servers ignore large pings. Only connections that hang show that their large packets are lost, too.
  const fails = problem !== '' && (trial.host !== undefined || hangs() === true);
  return {
    ...traced,
    replyUs: trial.container.microseconds,
    ...(small && { answersFullSize: large }),
    state: fails ? 'failed' : 'ok',
    problem: problem || (isInside ? '' : note),
    ...((fails || hops) && { cause: explainTrial(trial) }),
  };
}
