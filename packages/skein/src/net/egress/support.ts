import { type NetworkNamespace, Nftables, supportedAttachment } from '@skein/netlink';
import { errorText } from '../../base/index.ts';

/** Each feature of the kernel that the table needs. */
const sample = `
table inet skein-probe {
  set attempts { type ipv4_addr . fib_addrtype; flags timeout, dynamic; timeout 1s; }
  chain prerouting {
    type filter hook prerouting priority 0;
    ct state new update @attempts { ip daddr . fib daddr type counter } reject with tcp reset
  }
}`;

/** Changes nothing. @returns why this host cannot enforce `skein.policy.egress`, or undefined if it can. */
export function egressObstacle(host: NetworkNamespace): string | undefined {
  try {
    supportedAttachment();
    using nft = Nftables.open(host);
    nft.compile(sample);
    return undefined;
  } catch (error) {
    return errorText(error);
  }
}
