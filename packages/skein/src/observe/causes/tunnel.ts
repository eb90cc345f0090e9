/** The causes for which packets of a tunnel leave one host, and do not arrive at the other. The doctor and traces share them. */
import type { Possibility } from '../model/findings.ts';

export interface TunnelEnd {
  readonly hostname: string;
  readonly address: string;
  /** The link that carries the tunnel, if it is known. */
  readonly link?: string | undefined;
}

const offload = (ends: readonly TunnelEnd[]): Possibility => ({
  cause: `the network card of ${ends.map(({ hostname }) => hostname).join(' or ')} spoils the checksums of tunnel packets, as VMware's vmxnet3 does with offloading`,
  test: `the failures end with: ${ends.map(({ hostname, link }) => `on ${hostname}: ethtool -K ${link ?? 'LINK'} tx-checksum-ip-generic off`).join('; ')}`,
  remedy: "repeat that command at each boot, in the host's network configuration",
});

/** @param suspects the ends that may be at fault. */
export const causesOfLostTcp = (port: number, suspects: readonly TunnelEnd[], to: TunnelEnd): Possibility[] => [
  offload(suspects),
  {
    cause: 'a firewall between the hosts looks into the tunnel, and drops its TCP',
    test: `on ${to.hostname}, no TCP arrives, not even with a bad checksum: tcpdump -vni ${to.link ?? 'any'} udp port ${port}`,
  },
];

export const causesOfSilence = (port: number, from: TunnelEnd, to: TunnelEnd): Possibility[] => [
  {
    cause: `a firewall between the hosts, such as a security group, drops UDP ${port}`,
    test: `on ${to.hostname} and on ${from.hostname}, one sees no packet of the other: tcpdump -ni any udp port ${port}`,
    remedy: `open UDP ${port} between ${from.address} and ${to.address}`,
  },
  {
    cause: `the hypervisor takes UDP ${port} for its own VXLAN, as VMware NSX does`,
    test: 'the hosts are virtual machines on VMware, and no firewall drops the port: systemd-detect-virt',
    remedy: 'move the tunnels to another port: skein swarm update --data-path-port 7789',
  },
  {
    cause: 'one host does not reach the data path address of the other, for example behind NAT',
    test: `on ${from.hostname}: ping -I ${from.address} ${to.address}`,
  },
];
