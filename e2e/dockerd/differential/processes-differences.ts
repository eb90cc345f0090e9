import type { Difference } from './part.ts';

/** Tasks without a network of their own. */
const unattached = '^task (plain|tuned): (/etc/hosts|addresses|routes): ';

export const processDifferences: readonly Difference[] = [
  {
    subject: '`/proc/interrupts`',
    reason: 'Is masked, as in a current Docker. It reveals the activity of other containers',
    skein: /: mounts: \/proc\/interrupts /,
  },
  {
    subject: '`thermal_throttle` in `/sys`',
    reason: 'Is masked for the same reason, if the processor has these counters',
    skein: /: mounts: \/sys\/devices\/system\/cpu\/cpu\d+\/thermal_throttle /,
    dependsOnMachine: true,
  },
  {
    subject: 'volumes, secrets, configs and `docker-init`',
    reason:
      "Are private mounts, like bind mounts. With dockerd, they receive the host's later mounts if the host shares its mounts",
    skein: /: mounts: \/(data|settings|run\/secrets\/view|sbin\/docker-init) r[ow](?!\S*master)/,
    dockerd: /: mounts: \/(data|settings|run\/secrets\/view|sbin\/docker-init) \S*,master /,
    dependsOnMachine: true,
  },
  {
    subject: '`/etc/resolv.conf` on the default bridge',
    reason:
      "Names 127.0.0.11, as on all other networks. Skein forwards the queries to the host's servers, or to those of `--dns`",
    skein: /: \/etc\/resolv.conf: (nameserver 127\.0\.0\.11|options.* ndots:0)$/,
    dockerd: /: \/etc\/resolv.conf: (nameserver (?!127\.0\.0\.11)|options (?!.*ndots))/,
  },
  {
    subject: 'tasks without a network',
    reason:
      'Are on `docker_gwbridge`, where containers cannot reach each other. dockerd puts them on the default bridge. Give services a network if they talk to each other',
    skein: new RegExp(`${unattached}.*172\\.18\\.`),
    dockerd: new RegExp(`${unattached}.*172\\.17\\.`),
  },
  {
    subject: 'IPv6 of tasks',
    reason: 'Their interface on `docker_gwbridge` has IPv6, so that published ports and the outside work over IPv6',
    skein: /^task \w+: (addresses: eth\d inet6 |routes: .* metric \d+$|sysctls: net\/ipv6\/conf\/eth\d\/\w+:0$)/,
    dockerd: /^task \w+: sysctls: net\/ipv6\/conf\/eth\d\/(accept_dad|accept_ra|autoconf|disable_ipv6):1$/,
  },
  {
    subject: 'IPv6 on interfaces that a container creates',
    reason:
      'Is off, because Skein turns it on only for networks with IPv6. A VPN with IPv6 needs `--sysctl net.ipv6.conf.default.disable_ipv6=0`',
    skein: /: sysctls: net\/ipv6\/conf\/default\/disable_ipv6:1$/,
    dockerd: /: sysctls: net\/ipv6\/conf\/default\/disable_ipv6:0$/,
  },
  {
    subject: 'queue length of interfaces',
    reason: "Is the kernel's default of 1000, and 0 with dockerd. It only matters if you add a queue with `tc`",
    skein: /: interfaces: eth\d: \S+ mtu 1(450|500) qdisc noqueue qlen 1000\\/,
    dockerd: /: interfaces: eth\d: \S+ mtu 1(450|500) qdisc noqueue \\/,
  },
];
