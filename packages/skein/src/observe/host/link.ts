/** Whether the link that has the node's address is sound. */
import { type NetworkNamespace, RouteSocket } from '@skein/netlink';
import type { Clock } from '../../base/index.ts';
import type { HostProblem } from '../model/host.ts';
import { History } from './history.ts';

const windowMs = 30_000;
/** One loss of the carrier may be maintenance. */
const limits = { downs: 3, errors: 20, errorShare: 0.01 } as const;

export interface LinkCounters {
  readonly name: string;
  readonly downs: number;
  readonly packets: number;
  readonly errors: number;
}

export function countersOf(host: NetworkNamespace, address: string): LinkCounters | undefined {
  using route = RouteSocket.open(host);
  const index = route.addresses.list().find((each) => each.address === address)?.index;
  const link = index === undefined ? undefined : route.links.get(index);
  if (link?.stats === undefined) return undefined;
  const { rxPackets, txPackets, rxErrors, txErrors } = link.stats;
  const [packets, errors] = [Number(rxPackets + txPackets), Number(rxErrors + txErrors)];
  return { name: link.name, downs: link.carrierLosses ?? 0, packets, errors };
}

export class LinkWatch {
  readonly #history: History<LinkCounters>;

  constructor(clock: Clock) {
    this.#history = new History(windowMs, clock);
  }

  problems(now: LinkCounters | undefined): HostProblem[] {
    if (now === undefined) return [];
    const { value: before, ageMs } = this.#history.add(now);
    if (before.name !== now.name) return [];
    const [downs, errors, packets] = [
      now.downs - before.downs,
      now.errors - before.errors,
      now.packets - before.packets,
    ];
    const problem = (state: string, cause: string): HostProblem => ({
      level: 'risk',
      subject: `its link ${now.name} ${state}`,
      affects: 'all connections to other hosts',
      cause: `${cause} in the last ${Math.round(ageMs / 1000)} s`,
      remedy: `check the cable, the switch's port and the driver: ip -s -s link show ${now.name}; dmesg`,
    });
    if (downs >= limits.downs) return [problem('keeps going down', `it lost its carrier ${downs} times`)];
    const isDamaging = errors >= limits.errors && errors > limits.errorShare * packets;
    return isDamaging ? [problem('damages packets', `it counted ${errors} errors and ${packets} packets`)] : [];
  }
}
