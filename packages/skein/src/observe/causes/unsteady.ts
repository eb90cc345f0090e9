/** Possible causes for connections that fail only in part. The doctor and traces share them. */
import type { Possibility } from '../model/findings.ts';

/** Causes for a server that accepts some connections, and not others. */
export const unsteadyCauses = (node: string, address: string, port: number): Possibility[] => [
  {
    cause: 'a firewall or the server limits the rate or the number of connections from one address',
    test: `on ${address}, look for a rule with a limit whose counter grows: nft list ruleset`,
  },
  {
    cause: 'the server restarts, or is overloaded',
    test: `on ${address}: nstat -az TcpExtListenDrops; ss -ltn sport = :${port}`,
  },
  {
    cause: 'packets get lost on the way, or two machines have this address',
    test: `on ${node}: ping -c 100 -i 0.2 ${address}`,
  },
  {
    cause: `the table of connection tracking on ${node} or on a NAT router is full`,
    test: `on ${node}: dmesg | grep 'table full'`,
  },
];

export const smallMtu = (node: string, address: string, network: string): Possibility => ({
  cause: `the way to ${address} drops large packets, because its MTU is smaller and no ICMP says so`,
  test: `on ${node}, only smaller sizes are answered: ping -c 3 -M do -s 1472 ${address}`,
  remedy: `allow ICMP "fragmentation needed" on the way, or lower the MTU of the host's link and of ${network}`,
});

/** For connections that work in an experiment. The counters of failures lag behind. */
export const justEnded: Possibility = {
  cause: 'the fault has just ended',
  test: 'in 20 s, this finding is gone: skein doctor',
};
