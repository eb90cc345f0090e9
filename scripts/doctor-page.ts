/** Renders the doctor's checks as the tables of docs/reference/doctor.md. */
import { availableChecks, type CheckName, symptomChecks } from '../packages/skein/src/observe/doctor/index.ts';

/** A new check does not compile until it has a text here. */
const reports: Readonly<Record<CheckName, string>> = {
  host: 'each [problem of a host](../operations/hosts.md): disks, memory, processors, limits, its link, containerd and other programs; a data root that is low on space, with what takes the room; a table of the kernel that is over 80 % full; a clock that is 5 s off; a node certificate that was not renewed; containers without their confinement, or that a restart would protect better; containers that reach the routes under `/skein` through `docker.sock`; AppArmor without its parser; BPF programs that the kernel refuses; a volume plugin that does not work',
  control: 'a node that does not answer; a blocked port 7946; an address that the host has lost',
  tunnel:
    'VXLAN or ESP that does not arrive; no WireGuard handshake; plaintext on an encrypted network; hosts with different address families; firewall rules that the fast path bypasses',
  mtu: 'full-size packets that do not arrive, with the largest size that does',
  members:
    'a node that is missing from the gossip, or keeps disappearing; a daemon that stalls for seconds; one that the keeper has ended in the last day',
  records:
    "a container that its host does not announce; a record without a container; a host that lacks another one's record, or has an old one",
  rows: "wrong forwarding entries, and a program that keeps deleting them; a container's interface that was changed; policy that a host does not enforce",
  balancing: "a virtual IP that leads to the wrong tasks; a program that keeps changing Skein's rules for it",
  ports:
    'a published port that another program has, or that is open on no node; firewall rules that drop packets to published ports, to the outside, their replies, or packets in a container; rules in `DOCKER-USER` that nothing calls; rules that need every packet, while the flow cache shows them a sample',
  listener: 'a published port on which no program listens, or only on the loopback address',
  names:
    'a name server that does not answer; lookups of a service on another network; a name that leads to a service of another stack; a DNS server that has failed 5 queries for outside names in a row, or at least 5 and over 10 % in the last 45 s; one that took half a second for at least 5 and over 25 %; names in policy labels that match no service',
  addresses:
    "an address that is used twice; a network with less than 10 % free addresses; a host's route that overlaps an overlay network",
  leftovers: "Skein's objects in the kernel that belong to no container and no network",
  versions: 'nodes with different versions, and nodes with dockerd. Both are notes',
  https:
    'only with the label `skein.https`: a name without a DNS record; an address at which this manager does not reach the proxy, or another server; a certificate that is missing, was not renewed, or is your own and expires within 14 days; a port on which no task listens; a snippet that Caddy refuses; a proxy that fails',
  nodes:
    "a node that is down, is listed twice, has a clone, or has no session; a manager that is unreachable or locked; no leader; an etcd that is down or near its quota; a closed TCP 2377; another machine with a node's IPv4 address",
  services:
    "a replica that has failed, cannot be placed, or has not started in two minutes plus its grace period and its health check's start period and interval; tasks that fail again and again, up to an hour apart; a task that was killed at its memory limit, for up to ten minutes; a paused update; a slot that has failed over to a new volume, or has got one while another node has a volume of that name; a slot with an outdated copy of its volume; two tasks that write to the same data, although no file or label allows that; a global service without a node; a scheduled job whose run has failed, is stuck, or is over a minute late, until a run completes",
  programs:
    'a task that is paused or has a stopped process; a program that accepts no waiting connection for a second; a standalone container that is unhealthy or keeps restarting; a running container whose processes are killed for memory, that is throttled in half of all periods, has reached its pids limit or a limit of open files, has 100 zombies, or does not become healthy; a mount that has less than 2 % and 100 MB free, is out of inodes, has become read-only, does not answer, or was lost by its plugin',
  traffic:
    'at least 3 and over 5 % of the connections to a service or to one of its tasks failed in the last 10 to 20 s, or in the last minute if the failures go on; the same share of the connections from a container to one address and port outside or on a bridge; a container without a free local port or a default route; over 2 % of the packets were sent again; over 2 % of the probes between two hosts are lost; a published TCP port does not answer another node; a container keeps looking up a name without a dot in vain; policy denies a connection 10 times in a minute',
};

const table = (checks: readonly CheckName[]): string =>
  ['| check | reports |', '|---|---|', ...checks.map((name) => `| \`${name}\` | ${reports[name]} |`)].join('\n');

export function checkTables(): string {
  const causes = availableChecks.filter((name) => !symptomChecks.includes(name));
  return ['## Symptoms', table(symptomChecks), '## Causes', table(causes)].join('\n\n');
}
