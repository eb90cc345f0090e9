/** Encrypted networks: packets between the hosts that are lost, or not encrypted. */
import { isPublic } from '../../../base/network/private.ts';
import type { ClusterFacts } from '../../model/facts.ts';
import type { Finding } from '../../model/findings.ts';
import { findingKind } from '../kind.ts';
import { between, type View } from '../view.ts';
import { type Pair, pairs } from './tunnel.ts';

const espLost = findingKind(
  { name: 'esp-lost', check: 'tunnel', reports: 'encrypted packets (ESP) that do not arrive', explains: ['traffic'] },
  (view: View, { host: { node }, tunnel }: Pair) => {
    const [here, there] = [node.hostname, view.host(tunnel.address)];
    const drop = view.swarmDrop(view.tunnelPort, [node.dataPath, tunnel.address]);
    const possible = [
      {
        cause: 'a firewall or a NAT drops ESP',
        test: `on both hosts, while the doctor runs: tcpdump -ni any esp shows packets that leave one, and miss the other`,
        remedy: `open ESP (IP protocol 50) between ${node.dataPath} and ${tunnel.address}`,
      },
      {
        cause: 'the hosts have different keys',
        test: 'on both hosts: XfrmInNoStates or XfrmInStateProtoError grows in /proc/net/xfrm_stat',
        remedy: 'restart the daemon on the host where it grows',
      },
    ];
    return {
      severity: 'fail',
      subject: `${between(here, there)}: encrypted packets do not arrive`,
      affects: `connections between containers on ${here} and ${there}, on encrypted networks`,
      seen: 'probes in ESP packets get no answer',
      ...(drop
        ? {
            because: `${drop.hostname} drops them after decryption: ${drop.rule}`,
            remedy: `on ${drop.hostname}, accept ${view.tunnelPort} before this rule: nft -a list ruleset`,
          }
        : { possible }),
      about: { nodes: [here, there] },
    };
  },
);

const plaintext = findingKind(
  { name: 'plaintext', check: 'tunnel', reports: 'plaintext on an encrypted network', standsAlone: true },
  (view: View, hostname: string, sender: string) => ({
    severity: 'fail',
    subject: `${sender} sends packets of encrypted networks to ${hostname} without encryption`,
    affects: `containers on ${sender}: ${hostname} drops these packets`,
    possible: [
      {
        cause: `${sender} lacks the rule that marks them for encryption`,
        test: `docker node ls lists ${sender}, and on it: tcpdump -ni any ${view.tunnelPort.replace('UDP', 'udp port')} shows them leave`,
        remedy: `restart the daemon on ${sender}`,
      },
      {
        cause: 'the packets are forged',
        test: `docker node ls does not list ${sender}, or no such packets leave it`,
        remedy: `close ${view.tunnelPort} to all but the nodes`,
      },
    ],
    about: { nodes: [sender, hostname] },
  }),
);

const exposed = findingKind(
  {
    name: 'plain-shared-network',
    check: 'tunnel',
    reports: 'a service with an encrypted network whose published ports or proxy are not encrypted',
    standsAlone: true,
  },
  ({ network, services, reasons }: NonNullable<ClusterFacts['exposed']>[number]) => ({
    // A failure would stop the upgrade or the migration that ends it.
    severity: 'warn',
    subject: `the network ${network} carries plaintext of services that have an encrypted network`,
    affects: `connections to ${services.join(', ')} that cross hosts`,
    because: reasons.join('; ') || 'the managers are still encrypting it',
    remedy:
      'remove the cause, and the managers encrypt it within ten minutes; or run "skein swarm update --data-path wireguard"',
    about: { services },
  }),
);

const plainInPublic = findingKind(
  {
    name: 'plain-in-public',
    check: 'tunnel',
    reports: 'plain VXLAN on a public address, which nobody has chosen',
    standsAlone: true,
  },
  (hosts: readonly { readonly hostname: string; readonly dataPath: string }[]) => ({
    severity: 'warn',
    subject: "the containers' traffic crosses public addresses in plaintext",
    affects: hosts.map(({ hostname, dataPath }) => `${hostname} (${dataPath})`).join(', '),
    remedy: 'skein swarm update --data-path wireguard; or, to keep the plaintext: skein swarm update --data-path vxlan',
    about: { nodes: hosts.map(({ hostname }) => hostname) },
  }),
);

export function checkEncryption(view: View): Finding[] {
  const inPublic = view.hosts.flatMap(({ node }) => (isPublic(node.dataPath) ? node : []));
  const isExposed = view.snapshot.cluster?.isPlainByDefault && inPublic.length > 0 && view.hosts.length > 1;
  return [
    ...(isExposed ? [plainInPublic(inPublic)] : []),
    ...pairs(view, isOnlyEspLost).map((pair) => espLost(view, pair)),
    ...(view.snapshot.cluster?.exposed ?? []).map((each) => exposed(each)),
    ...view.hosts.flatMap(({ node, plaintextFrom = [] }) =>
      plaintextFrom.map((address) => plaintext(view, node.hostname, view.host(address))),
    ),
  ];
}

/** If other tunnel packets to the host are lost as well, ESP is not the reason. */
function isOnlyEspLost({ encrypted, arrives, address }: Pair['tunnel'], { tunnels = [] }: Pair['host']): boolean {
  const isAlone = tunnels.every((other) => other.address !== address || other.encrypted || other.arrives);
  return encrypted === true && !arrives && isAlone;
}
