/** Faults that the search has found, or would rarely hit. A seed gets another meaning with each change of the code, and a story does not. */
import { setTimeout as sleep } from 'node:timers/promises';
import { create } from '@bufbuild/protobuf';
import { DataPathChange_Phase, type Task } from '../../packages/skein/src/base/swarmkit/gen/objects_pb.js';
import {
  type ClusterSpec,
  NodeSpec_Availability,
  type ServiceSpec,
} from '../../packages/skein/src/base/swarmkit/gen/specs_pb.js';
import {
  DispatcherConfigSchema,
  NodeRole,
  PlacementSchema,
} from '../../packages/skein/src/base/swarmkit/gen/types_pb.js';
import { hit } from './faults.ts';
import type { Host } from './host.ts';
import { comeToRest } from './rules/at-rest.ts';
import { absent } from './rules/changes.ts';
import type { Plan } from './scenario.ts';
import { storiesOfAddresses } from './stories-of-addresses.ts';
import { storiesOfRestarts } from './stories-of-restarts.ts';
import { storiesOfRestores } from './stories-of-restores.ts';
import { causes, type Finding, missedMeetings } from './verdicts.ts';
import type { World } from './world.ts';

function lastHost({ hosts }: World): Host {
  const host = hosts.at(-1);
  if (host === undefined) throw new Error('the swarm has no host');
  return host;
}

/** The disk fills once a network has both paths, and sends to `port`. So the host's next step fails at first. */
const fullDiskWhileSendingTo = (port: number): Plan => ({
  hosts: 3,
  managers: 1,
  async story(world, user) {
    const [, other, host] = world.hosts as [Host, Host, Host];
    const isDue = (): boolean =>
      host.kernel.namespaces.values().some(({ ends }) => ends.length > 1 && ends[0]?.dataPathPort === port);
    await user.ask('swarm update --data-path wireguard', (control) =>
      control.changeNetwork({ wireguard: true, port: 4790, addressPools: [] }),
    );
    for (const end = world.now + 60_000; !isDue() && world.now < end;) await sleep(5);
    world.check('the story goes as planned', !isDue() && 'node3 does not have both paths');
    host.disk.isFull = true;
    await sleep(3_000);
    host.disk.isFull = false;
    await sleep(20_000);
    // Its rows on the other hosts have to expire.
    using _off = other.trouble('host');
    other.cutPower(20_000);
    await sleep(25_000);
  },
});

/** With long heartbeats, as on an emulated machine, a daemon may stand still for longer than a proof waits for an answer. */
const pauseInAProof = (pauses: (hosts: readonly Host[]) => readonly Host[]): Plan => ({
  hosts: 2,
  managers: 1,
  async story(world, user) {
    await user.ask('swarm update --dispatcher-heartbeat 30s', (control) => {
      const { spec, meta } = control.cluster();
      const dispatcher = create(DispatcherConfigSchema, { heartbeatPeriod: { seconds: 30n } });
      const unchanged = { workerToken: false, managerToken: false, unlockKey: false };
      return control.updateCluster(meta?.version?.index ?? 0n, { ...(spec as ClusterSpec), dispatcher }, unchanged);
    });
    await sleep(10_000);
    await user.ask('swarm update --data-path wireguard', (control) =>
      control.changeNetwork({ wireguard: true, port: 4789, addressPools: [] }),
    );
    const isProving = (): boolean => world.hosts.every(({ kernel }) => kernel.probed.size > 0);
    for (const end = world.now + 60_000; !isProving() && world.now < end;) await sleep(1);
    world.check('the story goes as planned', !isProving() && 'the hosts do not probe');
    // The probes have been answered, and the hosts meet in the new gossip.
    await sleep(250);
    await Promise.all(pauses(world.hosts).map((host) => hit(world, 'pause', host, 25_000)));
    const wrong = (): Finding => {
      const { phase = 0, error } = world.leader?.manager?.control.dataPathChange().change ?? {};
      return (
        phase !== DataPathChange_Phase.DONE && `the change is in the phase ${DataPathChange_Phase[phase]}: ${error}`
      );
    };
    world.check('a proof blames no firewall for a silent daemon', await world.until(wrong, 30_000));
  },
});

export const stories: Record<string, Plan> = {
  ...storiesOfAddresses,
  ...storiesOfRestarts,
  ...storiesOfRestores,

  'failing-pulls-meet-each-cause': {
    hosts: 3,
    managers: 1,
    async story(world, user) {
      for (const cause of causes) await comeToRest(world, [user.meetFailingPulls(lastHost(world), cause)]);
      world.check('the story goes as planned', missedMeetings(world.counts).join());
    },
  },

  // The update must not replace the failover's task while that starts on a new volume.
  'update-during-a-failover': {
    hosts: 3,
    managers: 3,
    async story(world, user) {
      const host = world.hosts.find(({ kernel }) =>
        kernel.running().some(({ service }) => service === 'cache'),
      ) as Host;
      const off = hit(world, 'power cut', host, 20_000);
      const force = ({ task }: ServiceSpec) => Object.assign(task ?? {}, { forceUpdate: BigInt(world.nextNumber()) });
      const update = () => user.insist(() => user.updateService('update --force', 'cache', force));
      await update();
      const isTakenOver = ({ serviceAnnotations, nodeId }: Task): boolean =>
        serviceAnnotations?.name === 'cache' && nodeId !== '' && nodeId !== host.nodeId;
      const hasFailedOver = (): boolean | undefined => world.read((tx) => tx.list('task').some(isTakenOver));
      for (const end = world.now + 15_000; !hasFailedOver() && world.now < end;) await sleep(5);
      world.check('the story goes as planned', !hasFailedOver() && 'cache does not fail over');
      await update();
      await sleep(5_000);
      world.check('an update lets a failover end', world.hasDroppedFailover && 'the user has to choose a copy');
      await off;
    },
  },

  releases: {
    hosts: 3,
    managers: 1,
    async story(_, user) {
      for (const kind of ['crashing', 'site', 'deaf']) await user.update('site', [kind]);
    },
  },

  'promotion-and-new-address': {
    hosts: 3,
    managers: 1,
    async story(world, user) {
      const host = lastHost(world);
      using _moved = host.trouble('host');
      await user.updateNode('promote', host, { desiredRole: NodeRole.MANAGER });
      await sleep(200);
      host.machine.address = '192.168.3.2';
      await sleep(15_000);
    },
  },

  'two-managers-with-new-addresses': {
    hosts: 3,
    managers: 3,
    async story(world) {
      const [first, second, third] = world.hosts as [Host, Host, Host];
      using troubles = new DisposableStack();
      for (const host of world.hosts) troubles.use(host.trouble('host'));
      third.cutPower(60_000);
      second.cutPower(1_000);
      [second.machine.address, third.machine.address] = ['192.168.2.2', '192.168.3.2'];
      await sleep(30_000);
      // The only manager that the third one can find must not be the leader.
      if (first.leads) first.stop({ isRestart: true, downMs: 1_000 });
      await sleep(50_000);
      world.check('the story goes as planned', first.leads && 'node1 leads');
    },
  },

  'three-of-four-managers-with-new-addresses': {
    hosts: 4,
    managers: 4,
    async story(world, user) {
      const [first, ...others] = world.hosts as [Host, ...Host[]];
      using troubles = new DisposableStack();
      for (const host of world.hosts) troubles.use(host.trouble('host'));
      // The only manager that the others can find misses a write, and so cannot lead.
      first.cutPower(40_000);
      await sleep(15_000);
      await user.updateNode('pause', first, { availability: NodeSpec_Availability.PAUSE });
      await user.updateNode('activate', first, { availability: NodeSpec_Availability.ACTIVE });
      for (const host of others) {
        host.cutPower(1_000);
        host.machine.address = host.machine.address.replace(/\d+$/, '2');
      }
      await sleep(60_000);
    },
  },

  'restart-of-a-manager-with-a-new-address': {
    hosts: 4,
    managers: 3,
    async story(world) {
      const host = world.hosts[2] as Host;
      {
        using _moved = host.trouble('host');
        host.machine.address = '192.168.3.2';
        await sleep(15_000);
      }
      await sleep(40_000);
      host.kill(5_000);
    },
  },

  // The promoted node asks the former leader first, whose host does not even refuse the connection.
  'leader-loses-its-power-before-a-manager-joins': {
    hosts: 4,
    managers: 3,
    async story(world, user) {
      const [off, host] = [world.leader as Host, lastHost(world)];
      await user.updateNode('promote', host, { desiredRole: NodeRole.MANAGER });
      for (const end = world.now + 60_000; !host.hasManagerFiles && world.now < end;) await sleep(1);
      using _off = off.trouble('host');
      off.cutPower(70_000);
      world.check(
        'a promotion needs only a quorum',
        await world.until(() => !host.manager && 'node4 is not a manager', 40_000),
      );
      await sleep(70_000);
    },
  },

  // The pause ends just after the grace of the last heartbeats.
  'only-manager-stands-still': {
    hosts: 3,
    managers: 1,
    async story(world) {
      await sleep(12_000 - (Date.now() % 5_000));
      const manager = world.hosts[0] as Host;
      await hit(world, 'pause', manager, 13_400);
      await sleep(10_000);
    },
  },

  'last-manager-loses-its-power-after-a-change': {
    hosts: 3,
    managers: 3,
    async story(world, user) {
      const [manager, ...others] = world.hosts as [Host, ...Host[]];
      for (const host of others) {
        await user.updateNode('demote', host, { desiredRole: NodeRole.WORKER });
        await comeToRest(world);
      }
      // A manager without others stops its etcd, and has to sync each commit itself again.
      await sleep(20_000);
      await user.createConfig();
      await hit(world, 'power cut', manager, 1_000);
    },
  },

  'leader-dies-after-a-promotion': {
    hosts: 2,
    managers: 1,
    async story(world, user) {
      const [leader, host] = world.hosts as [Host, Host];
      await user.updateNode('promote', host, { desiredRole: NodeRole.MANAGER });
      for (const end = world.now + 60_000; !host.manager && world.now < end;) await sleep(5);
      world.check('the story goes as planned', !host.manager && 'node2 is not a manager');
      leader.kill(1_000);
      await sleep(15_000);
    },
  },

  'leader-dies-when-a-job-is-due': {
    hosts: 3,
    managers: 3,
    async story(world) {
      const [lags, minuteMs] = [[0, 3, 10, 1_000], 60_000];
      let runs = 0;
      world.observers.push({
        started({ service }) {
          if (service === 'job') runs++;
        },
      });
      for (const lagMs of lags) {
        runs = 0;
        await sleep(minuteMs - (Date.now() % minuteMs) + lagMs);
        const leader = world.hosts.find(({ leads }) => leads);
        world.check('the story goes as planned', !leader && 'no manager leads');
        leader?.kill(5_000);
        await sleep(minuteMs / 2);
        world.check('each due time has one run', runs !== 1 && `${runs} runs after a death ${lagMs} ms later`);
      }
    },
  },

  'removal-of-a-dead-host-that-is-not-down': {
    hosts: 3,
    managers: 1,
    async story(world, user) {
      const host = lastHost(world);
      // Clients use the record of a lost task only while nothing replaces it.
      const pin = (constraints: string[]) =>
        user.updateService(`update --constraint=${constraints}`, 'web', ({ task }) =>
          Object.assign(task ?? {}, { placement: create(PlacementSchema, { constraints }) }),
        );
      await pin([`node.hostname==${host.name}`]);
      await sleep(60_000);
      using _removed = host.trouble('left');
      const off = hit(world, 'power cut', host, 30_000);
      await user.ask('node rm --force node3', (control, { sets }) => {
        sets(`node ${host.nodeId}`, absent);
        control.removeNode(host.nodeId, true);
      });
      await off;
      await sleep(5_000);
      await user.attempt('node3 leaves', () => host.call((node) => node.leave(true)));
      await user.insist(() => user.join(host, 'worker'));
      await pin([]);
    },
  },

  'last-task-on-a-full-disk': {
    hosts: 3,
    managers: 1,
    async story(world, user) {
      const host = lastHost(world);
      using _drained = host.trouble('drained');
      host.disk.isFull = true;
      await user.updateNode('drain', host, { availability: NodeSpec_Availability.DRAIN });
      await sleep(10_000);
      const networks = [...host.kernel.namespaces.values()].filter(({ ends }) => ends.length > 0);
      world.check('a network leaves with its last task', networks.length > 1 && 'it has more than the ingress network');
      host.disk.isFull = false;
      await user.updateNode('activate', host, { availability: NodeSpec_Availability.ACTIVE });
    },
  },

  // The stored task is ready, and its container runs.
  'restart-on-a-full-disk-after-a-start': {
    hosts: 3,
    managers: 1,
    async story(world) {
      const host = lastHost(world);
      const clients = () => host.kernel.running().filter(({ service }) => service === 'client');
      for (const client of clients()) host.kernel.exit(client, 1);
      // Its successor waits for the restart delay.
      await sleep(4_000);
      const full = hit(world, 'full disk', host, 20_000);
      world.check('the story goes as planned', await world.until(() => !clients().length && 'no task starts', 10_000));
      host.kill(1_000);
      await full;
    },
  },

  'one-daemon-stands-still-in-a-proof': pauseInAProof((hosts) => hosts.slice(1)),
  'all-daemons-stand-still-in-a-proof': pauseInAProof((hosts) => hosts),
  'full-disk-before-a-new-data-path-sends': fullDiskWhileSendingTo(4789),
  'full-disk-before-an-old-data-path-closes': fullDiskWhileSendingTo(4790),
};
