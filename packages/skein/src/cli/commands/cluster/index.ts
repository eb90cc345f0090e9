/** `skein cluster …`: installs, extends and upgrades a swarm from another machine, over ssh. */
import { type Context, command } from '../../command/command.ts';
import type { Flags } from '../../command/flags.ts';
import { formatFlag } from '../flags.ts';
import { checkName, roleFlags, roleOf } from '../role-flags.ts';
import { checkDataPathFlag } from '../swarm/network.ts';
import { checkInterface } from './addresses.ts';
import { connectCluster } from './connect.ts';
import { listGrants } from './grant-list.ts';
import { grant, revoke } from './grants.ts';
import { addHost, createCluster, type JoinOptions } from './join.ts';
import { defaultSource } from './packages.ts';
import { rebootCluster } from './reboot.ts';
import { removeHost } from './remove.ts';
import { upgradeCluster } from './upgrade.ts';

const dryRunFlag = '--dry-run  Check the hosts and show the plan, but change nothing';
const interfaceFlag =
  "--interface string  The swarm's network: an interface such as eth1, or a subnet such as 10.0.0.0/24";
const nameFlag = '--name string=cluster  Name of the context to save';
const packageFlag =
  "--package list  Skein's Debian package: a file, a directory or a URL (default: the current directory, dist, or where this command came from)";

const joinOptions = (context: Context, flags: Flags): JoinOptions => ({
  sources: flags.changed('package') ? flags.list('package') : [defaultSource(context)],
  isDryRun: flags.on('dry-run'),
});

const linkOf = (flags: Flags): string | undefined =>
  flags.changed('interface') ? checkInterface(flags.text('interface')) : undefined;

const create = command(
  'create [OPTIONS] ssh://HOST [ssh://HOST...]',
  'Install Skein on servers, and make them a swarm',
  `
  --data-path string     What carries the traffic between nodes ("vxlan", "wireguard"; default: wireguard if all hosts have it)
  ${dryRunFlag}
  ${interfaceFlag}
  ${nameFlag}
  ${packageFlag}
  `,
  async (context, flags, urls) => {
    await createCluster(context, urls, {
      ...joinOptions(context, flags),
      name: flags.text('name'),
      dataPath: checkDataPathFlag(flags),
      link: linkOf(flags),
    });
  },
);

const add = command(
  'add [OPTIONS] ssh://HOST',
  'Install Skein on a server, and add it to the swarm',
  `${dryRunFlag}\n${interfaceFlag}\n${packageFlag}`,
  (context, flags, [url = '']) => addHost(context, url, { ...joinOptions(context, flags), link: linkOf(flags) }),
);

const connect = command(
  'connect [OPTIONS] ssh://MANAGER',
  'Use an existing cluster from this machine',
  nameFlag,
  (context, flags, [url = '']) => connectCluster(context, url, flags.text('name')),
);

const remove = command(
  'remove [OPTIONS] ssh://HOST|NODE',
  "Move a node's volumes, tasks and role to others, and remove it from the swarm",
  `
  ${dryRunFlag}
  -f, --force  Remove it even if it is down, or if volumes or containers stay behind
  `,
  (context, flags, [reference = '']) =>
    removeHost(context, reference, { isDryRun: flags.on('dry-run'), isForced: flags.on('force') }),
  { aliases: ['rm'] },
);

const upgrade = command(
  'upgrade [OPTIONS]',
  'Back up the swarm, and upgrade Skein on one host after the other',
  `
  --data-path string  What carries the traffic between nodes afterwards ("vxlan", "wireguard"; default: wireguard if a node has a public address, unless vxlan was chosen)
  ${dryRunFlag}
  ${packageFlag}
  --skip strings  Go on even if these checks of the doctor fail
  `,
  (context, flags) =>
    upgradeCluster(context, {
      ...joinOptions(context, flags),
      dataPath: checkDataPathFlag(flags),
      skip: flags.list('skip'),
    }),
);

const reboot = command(
  'reboot [OPTIONS] [ssh://HOST|NODE...]',
  'Reboot all hosts, or the named ones, one after the other',
  `
  ${dryRunFlag}
  --skip strings  Go on even if these checks of the doctor fail
  `,
  (context, flags, references) =>
    rebootCluster(context, references, { isDryRun: flags.on('dry-run'), skip: flags.list('skip') }),
);

const grantCommand = command(
  'grant [OPTIONS] NAME PUBLIC_KEY_FILE',
  'Let an ssh key use the cluster with a limited role',
  roleFlags,
  (context, flags, [name = '', file = '']) => grant(context, roleOf(name, flags), file),
);

const grants = command(
  'grants [OPTIONS]',
  'List the ssh keys that have a role',
  `${formatFlag}\n-q, --quiet  Only show names`,
  (context, flags) => listGrants(context, { format: flags.text('format'), quiet: flags.on('quiet') }),
);

const revokeCommand = command(
  'revoke NAME',
  "Remove a key's role, and end its connections",
  '',
  (context, _flags, [name = '']) => revoke(context, checkName(name)),
);

export const clusterCommands = [add, connect, create, grantCommand, grants, reboot, remove, revokeCommand, upgrade];
