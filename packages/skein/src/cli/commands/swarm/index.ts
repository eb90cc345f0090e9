import { isIPv6 } from 'node:net';
import { CommandError } from '../../../base/command-error.ts';
import type { SwarmInit } from '../../../base/engine-api/index.ts';
import { type Context, command } from '../../command/command.ts';
import type { Flags } from '../../command/flags.ts';
import { program } from '../../program.ts';
import { backup } from './backup.ts';
import { certificateAuthority } from './ca.ts';
import { httpsFlags, updateHttps } from './https.ts';
import { printUnlockKey, unlock, unlockKey } from './lock.ts';
import { checkDataPathFlag, networkFlags, updateNetwork } from './network.ts';
import { readdress } from './readdress.ts';
import { applySettings, settingFlags, updateSwarm } from './settings.ts';
import { testAlert, updateWebhook, webhookFlag } from './webhook.ts';

const defaultListenAddress = '0.0.0.0:2377';

const init = command(
  'init [OPTIONS]',
  'Initialize a swarm',
  `
  --advertise-addr string                  Advertised address (format: "<ip|interface>[:port]")
  --availability string=active             Availability of the node ("active", "pause", "drain")
  --data-path string                       What carries the traffic between nodes ("vxlan", "wireguard"; default: wireguard on a public address)
  --data-path-addr string                  Address or interface to use for data path traffic (format: "<ip|interface>")
  --data-path-port uint32=0                Port number to use for data path traffic (1024 - 49151). If no value is set or is set to 0, the default port (4789) is used
  --default-addr-pool ipNetSlice           Default address pool in CIDR format
  --default-addr-pool-mask-length uint32=24  Default address pool subnet mask length
  --force-new-cluster                      Force create a new cluster from current state
  --listen-addr node-addr=0.0.0.0:2377     Listen address (format: "<ip|interface>[:port]")
  ${settingFlags}`,
  async (context, flags) => {
    checkDataPathFlag(flags);
    const nodeId = await context.client.post('/swarm/init', { body: initRequest(flags) });
    if (flags.text('data-path') === 'wireguard') await requireWireguard(context);
    context.out.write(`Swarm initialized: current node (${nodeId}) is now a manager.\n\n`);
    await printJoinCommand(context, 'worker', nodeId);
    if (flags.on('autolock')) await printUnlockKey(context);
  },
);

/** @throws CommandError if the daemon ignored `--data-path`, as dockerd does. */
async function requireWireguard(context: Context): Promise<void> {
  if ((await context.client.get('/swarm')).DataPath === 'wireguard') return;
  throw new CommandError(
    'the swarm was initialized without WireGuard, because this daemon does not support it: install the current Skein, and run "skein swarm update --data-path wireguard"',
  );
}

function initRequest(flags: Flags): SwarmInit {
  return {
    ListenAddr: listenAddress(flags),
    AdvertiseAddr: flags.text('advertise-addr'),
    DataPathAddr: flags.text('data-path-addr'),
    DataPathPort: flags.number('data-path-port'),
    DataPath: flags.text('data-path'),
    ForceNewCluster: flags.on('force-new-cluster'),
    Spec: applySettings({ Labels: null, TaskDefaults: {} }, flags, true),
    AutoLockManagers: flags.on('autolock'),
    Availability: flags.text('availability'),
    DefaultAddrPool: flags.list('default-addr-pool'),
    SubnetSize: flags.number('default-addr-pool-mask-length'),
  };
}

/** @returns the listen address, with the swarm's default port if none is given. */
function listenAddress(flags: Flags): string {
  const text = flags.text('listen-addr') || defaultListenAddress;
  if (isIPv6(text)) return `[${text}]:2377`;
  return /:\d+$/.test(text) ? text : `${text}:2377`;
}

async function printJoinCommand(context: Context, role: 'worker' | 'manager', ownId?: string): Promise<void> {
  const id = ownId ?? (await context.client.get('/info')).Swarm?.NodeID ?? '';
  const [swarm, node] = await Promise.all([
    context.client.get('/swarm'),
    context.client.get(`/nodes/${encodeURIComponent(id)}`),
  ]);
  const token = swarm.JoinTokens?.[role === 'worker' ? 'Worker' : 'Manager'] ?? '';
  const address = node.ManagerStatus?.Addr ?? '';
  context.out.write(`To add a ${role} to this swarm, run the following command:\n\n`);
  context.out.write(`    ${program} swarm join --token ${token} ${address}\n\n`);
}

const join = command(
  'join [OPTIONS] HOST:PORT',
  'Join a swarm as a node and/or manager',
  `
  --advertise-addr string               Advertised address (format: "<ip|interface>[:port]")
  --availability string=active          Availability of the node ("active", "pause", "drain")
  --data-path-addr string               Address or interface to use for data path traffic (format: "<ip|interface>")
  --listen-addr node-addr=0.0.0.0:2377  Listen address (format: "<ip|interface>[:port]")
  --token string                        Token for entry into the swarm
  `,
  async (context, flags, [remote = '']) => {
    await context.client.send('/swarm/join', {
      body: {
        ListenAddr: listenAddress(flags),
        AdvertiseAddr: flags.text('advertise-addr'),
        DataPathAddr: flags.text('data-path-addr'),
        RemoteAddrs: [remote],
        JoinToken: flags.text('token'),
        Availability: flags.text('availability'),
      },
    });
    const info = await context.client.get('/info');
    const role = info.Swarm?.ControlAvailable ? 'manager' : 'worker';
    context.out.write(`This node joined a swarm as a ${role}.\n`);
  },
);

const joinToken = command(
  'join-token [OPTIONS] (worker|manager)',
  'Manage join tokens',
  `
  -q, --quiet  Only display token
  --rotate     Rotate join token
  `,
  async (context, flags, [role = '']) => {
    if (role !== 'worker' && role !== 'manager') throw new CommandError(`unknown role ${role}`);
    if (flags.on('rotate')) {
      const rotate = role === 'worker' ? 'rotateWorkerToken' : 'rotateManagerToken';
      await updateSwarm(context, (spec) => spec, { [rotate]: true });
      if (!flags.on('quiet')) context.out.write(`Successfully rotated ${role} join token.\n\n`);
    }
    if (!flags.on('quiet')) return await printJoinCommand(context, role);
    const swarm = await context.client.get('/swarm');
    context.out.write(`${swarm.JoinTokens?.[role === 'worker' ? 'Worker' : 'Manager'] ?? ''}\n`);
  },
);

const leave = command(
  'leave [OPTIONS]',
  'Leave the swarm',
  '-f, --force  Force this node to leave the swarm, ignoring warnings',
  async (context, flags) => {
    await context.client.send('/swarm/leave', { query: { force: flags.on('force') } });
    context.out.write('Node left the swarm.\n');
  },
);

const ownFlags = `
  --remote-containers  Let managers answer logs, exec, inspect, stats, top and cp for tasks on other nodes (on after swarm init)
  --volumes string  What a task does if the node of its volumes cannot run it, unless its service has the label skein.volumes (wait, follow)
`;

const update = command(
  'update [OPTIONS]',
  'Update the swarm',
  networkFlags + httpsFlags + webhookFlag + settingFlags + ownFlags,
  async (context, flags) => {
    const Default = flags.text('volumes');
    if (flags.changed('volumes') && !['wait', 'follow'].includes(Default))
      throw new CommandError(`invalid --volumes ${JSON.stringify(Default)}: use wait or follow`);
    await updateWebhook(context, flags);
    await updateNetwork(context, flags);
    await updateHttps(context, flags);
    if (Default) await context.client.send('/skein/volumes/default', { body: { Default } });
    if (flags.changed('remote-containers'))
      await context.client.send('/skein/swarm/remote-containers', { body: { Enabled: flags.on('remote-containers') } });
    await updateSwarm(context, (spec) => applySettings(spec, flags, false));
    context.out.write('Swarm updated.\n');
    if (flags.on('autolock')) await printUnlockKey(context);
  },
);

/** `skein swarm …`. */
export const swarmCommands = [
  backup,
  certificateAuthority,
  init,
  join,
  joinToken,
  leave,
  readdress,
  testAlert,
  unlock,
  unlockKey,
  update,
];
