/** Checks whether this host can move to Skein, and collects what the report shows. It changes nothing. */
import { existsSync, mkdtempDisposableSync, readFileSync, statfsSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { layoutOf, namesIn } from '../base/state/index.ts';
import { Flags, flagTable } from '../cli/command/flags.ts';
import { humanSize } from '../cli/output/units.ts';
import { daemonFlags, readSettings } from '../daemon/configuration/index.ts';
import { checkSettings, containerDefaults } from '../daemon/translate.ts';
import { plainDefaults } from '../runtime/container/defaults.ts';
import type { ContainerDefaults } from '../runtime/container/index.ts';
import { findEtcd } from '../swarm/replication/index.ts';
import { containersOf, isInSwarm, type ListedContainer, tasksIn, untilRoleIsSettled } from './api.ts';
import { hostDefaults, swarmDefaults } from './defaults.ts';
import { readGracePeriods } from './docker-tasks.ts';
import { difference, type Finding, objectRefusals, refusal, refusalsOf } from './findings.ts';
import { findDaemon } from './host/daemon.ts';
import { dropsInLegacyTables } from './host/leftovers.ts';
import { unitProperty } from './host/systemd.ts';
import type { JournalRecord } from './journal.ts';
import { retiredName } from './migration.ts';
import {
  bridgeSettings,
  checkInventory,
  checkNames,
  deviceOf,
  Engine,
  existingPart,
  findContainer,
  type Inventory,
  readInventory,
  requireAcceptable,
  spaceNeeded,
} from './objects/index.ts';
import { mergeSettings } from './settings.ts';
import { type FoundDockerd, type FoundEngine, findDockerd, findSkeind } from './survey.ts';
import { readDockerSwarm, type SwarmState } from './swarm/index.ts';
import { checkChange, checkSwarm } from './swarm-checks.ts';
import type { Terminal } from './terminal.ts';

export interface Plan {
  /** The journal to begin with. */
  readonly record: JournalRecord;
  readonly dockerd: FoundDockerd;
  readonly inventory: Inventory;
  readonly containers: readonly ListedContainer[];
  /** Undefined on a host that is in no swarm. */
  readonly swarm: SwarmState | undefined;
  /** The keys that Skein's configuration file gets. */
  readonly settings: readonly string[];
  /** Each line names a default of Skein that differs from dockerd's. */
  readonly defaults: readonly string[];
  /** In bytes, at Skein's data root. */
  readonly space: { readonly needed: number; readonly free: number };
  readonly findings: readonly Finding[];
}

/** Both engines need room to run, and to write the swarm's state. */
const reserveBytes = 256 * 1024 * 1024;

/** @param dropped keys of dockerd's settings that the user gives up. */
export async function makePlan(directory: string, dropped: readonly string[], terminal: Terminal): Promise<Plan> {
  const dockerd = await findDockerd(directory);
  const skeind = findSkeind(directory);
  const engine = new Engine(dockerd.record.socket, 'dockerd');
  const { NodeAddr: nodeAddress } = dockerd.info.Swarm;
  const swarmDirectory = join(dockerd.record.dataRoot, 'swarm');
  await untilRoleIsSettled(engine, swarmDirectory);
  const swarm = isInSwarm(dockerd.info)
    ? await terminal.withKey((unlockKey) => readDockerSwarm(swarmDirectory, { unlockKey, nodeAddress }))
    : undefined;
  const inventory = await readInventory(engine);
  const containers = await containersOf(engine);
  const values = { ...bridgeSettings(inventory), ...dockerd.file, ...dockerd.flags };
  const merged = mergeSettings({
    dockerd: values,
    dockerdEnvironment: dockerd.environment,
    skeinFile: skeind.file,
    skeinFlags: skeind.flags,
    dropped,
  });
  const { bavail, bsize } = statfsSync(existingPart(skeind.record.dataRoot));
  const space = { needed: (await spaceNeeded(inventory, skeind.record.dataRoot)) + reserveBytes, free: bavail * bsize };
  const settings = checkMerged(merged.text, skeind.configFile);
  const ofSkein =
    findDaemon('skeind') === undefined
      ? undefined
      : await readInventory(new Engine(skeind.record.socket, 'skeind'), { sizes: false });
  const tasks = tasksIn(containers).filter(({ isRunning }) => isRunning);
  const findings = [
    ...checkHost(dockerd, skeind, space),
    ...(swarm ? checkNode(swarm, dockerd) : []),
    ...merged.findings,
    ...settings.findings,
    ...checkNames({ dockerRoot: dockerd.record.dataRoot, skeinRoot: skeind.record.dataRoot }, inventory, ofSkein),
    ...(await checkInventory(inventory, settings.defaults, ofSkein?.networks)),
    ...(await checkTasks(engine, tasks, inventory, settings.defaults)),
    ...(tasks.length > 0 ? refusalsOf('tasks', () => readGracePeriods(swarmDirectory)) : []),
    ...checkBinds(containers, dockerd.record.dataRoot, skeind.record.dataRoot),
  ];
  const defaults = [...settings.ofHost, ...(swarm?.objects ? swarmDefaults(swarm.objects) : [])];
  const path = skeind.configFile;
  const record: JournalRecord = {
    format: 1,
    phase: 'to-skein',
    begun: [],
    done: [],
    dockerd: dockerd.record,
    skeind: skeind.record,
    settings: { path, after: merged.text, ...(existsSync(path) && { before: readFileSync(path, 'utf8') }) },
    ...(swarm && { nodeAddress }),
    bridges: [],
    containers: [],
    tasks: [],
  };
  return { record, dockerd, inventory, containers, swarm, settings: merged.moved, defaults, space, findings };
}

function checkHost(dockerd: FoundDockerd, skeind: FoundEngine, { needed, free }: Plan['space']): Finding[] {
  const [from, to] = [dockerd.record.dataRoot, skeind.record.dataRoot];
  const ownSwarm = layoutOf(to).swarm;
  const elsewhere = `set "data-root" in ${skeind.configFile} to a directory`;
  const has = (option: string): boolean => dockerd.info.SecurityOptions.includes(`name=${option}`);
  const conditions: readonly (readonly [boolean, Finding])[] = [
    [has('userns'), refusal('dockerd has userns-remap, and Skein has no user namespaces: this host cannot move')],
    [
      needed > free,
      refusal(
        `${to} needs ${humanSize(needed, 3)}, and has ${humanSize(free, 3)}: remove images with "docker image prune -a", or ${elsewhere} on another disk`,
      ),
    ],
    [namesIn(ownSwarm).length > 0, refusal(`skeind has a swarm of its own in ${ownSwarm}: run "skein swarm leave"`)],
    [
      existsSync(join(from, retiredName)),
      refusal(`${join(from, retiredName)} is from an earlier migration: move it away`),
    ],
    [
      deviceOf(join(from, 'swarm')) !== deviceOf(from) || deviceOf(ownSwarm) !== deviceOf(to),
      refusal(`the directory "swarm" in ${from} or ${to} is a file system of its own: move its files to the data root`),
    ],
    [
      dropsInLegacyTables(),
      refusal(
        'iptables-legacy drops forwarded packets, and Skein cannot change that: switch to iptables-nft with update-alternatives, and reboot',
      ),
    ],
    [
      deviceOf(join(from, 'volumes')) !== deviceOf(to),
      difference(
        `volumes are copied while their containers are down, because ${to} is on another file system. To avoid that, ${elsewhere} beside ${from}`,
      ),
    ],
  ];
  return [...conditions.filter(([applies]) => applies).map(([, finding]) => finding), ...checkLaunch(dockerd, skeind)];
}

function checkLaunch({ record: { launch } }: FoundDockerd, skeind: FoundEngine): Finding[] {
  const byHand = skeind.record.launch.by === 'command' ? [difference('nothing starts skeind after a reboot')] : [];
  if (launch.by === 'command')
    return [difference('systemd does not run dockerd: keep it from starting after a reboot'), ...byHand];
  const units = [launch.service, ...launch.sockets];
  const dependants = ['RequiredBy', 'BoundBy'].flatMap((name) => unitProperty(launch.service, name));
  return [
    ...units
      .map((unit) => `/etc/systemd/system/${unit}`)
      .filter((path) => existsSync(path))
      .map((path) => refusal(`systemd cannot mask ${path}: move it to /usr/local/lib/systemd/system`)),
    ...dependants.map((unit) =>
      refusal(`${unit} would stop with ${launch.service} and never start again: replace its Requires= with Wants=`),
    ),
    ...byHand,
  ];
}

function checkNode(swarm: SwarmState, { info }: FoundDockerd): Finding[] {
  const { LocalNodeState: state, Error: error } = info.Swarm;
  const remedy = state === 'locked' ? 'run "docker swarm unlock"' : `repair it first${error && ` (${error})`}`;
  return [
    ...(state === 'active' ? [] : [refusal(`the node is ${state}: ${remedy}`)]),
    ...checkChange(swarm),
    ...(swarm.objects ? checkSwarm(swarm.objects) : []),
    ...(findEtcd() === undefined
      ? [
          difference(
            'this host can only be one of several managers with etcd: install etcd-server, and switch its service off',
          ),
        ]
      : []),
  ];
}

/** Runs the checks of `skein daemon --validate`. @returns also what containers get from the settings. */
function checkMerged(
  text: string,
  configFile: string,
): { findings: Finding[]; defaults: ContainerDefaults; ofHost: string[] } {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-settings-'));
  const path = join(directory.path, 'daemon.json');
  writeFileSync(path, text);
  let defaults = plainDefaults;
  let ofHost: string[] = [];
  const findings = refusalsOf('settings', () => {
    const settings = readSettings({ configFile: path, flags: new Flags(flagTable(daemonFlags())) });
    defaults = containerDefaults(settings);
    ofHost = hostDefaults(settings);
    checkSettings(settings);
  }).map(({ text: problem }) =>
    refusal(`${problem.replace(path, configFile)}. Set it in ${configFile}, or add --drop-setting KEY`),
  );
  return { findings, defaults, ofHost };
}

/** A worker does not know the services, but it knows their containers. */
async function checkTasks(
  engine: Engine,
  tasks: readonly ListedContainer[],
  inventory: Inventory,
  defaults: ContainerDefaults,
): Promise<Finding[]> {
  const findings: Finding[] = [];
  for (const { id, name, hasAnonymousVolume } of tasks) {
    const container = await findContainer(engine, id);
    if (container)
      findings.push(...(await objectRefusals(`task ${name}`, () => requireAcceptable(container, inventory, defaults))));
    if (hasAnonymousVolume)
      findings.push(difference(`task ${name} gets a new anonymous volume, as at every restart. The old one stays`));
  }
  return findings;
}

/** A log shipper or a backup tool would go on reading dockerd's directories, and nobody would notice. */
function checkBinds(containers: readonly ListedContainer[], from: string, to: string): Finding[] {
  return containers
    .filter(({ isAlive }) => isAlive)
    .flatMap(({ name, binds }) =>
      ['.', 'containers', 'volumes']
        .filter((part) => binds.some((source) => resolve(source) === join(from, part)))
        .map((part) =>
          difference(`${name} binds ${join(from, part)}, which stays dockerd's: bind ${join(to, part)} instead`),
        ),
    );
}
