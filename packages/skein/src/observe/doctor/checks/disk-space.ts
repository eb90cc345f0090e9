/** The data root's file system is low on space: what takes the room, and the gentlest way to get some. */
import { lackOf, shortfallOf } from '../../../base/host/disk-space.ts';
import { shellWord } from '../../../base/text/shell-word.ts';
import { humanSize } from '../../../base/text/size.ts';
import type { DiskConsumer, DiskContents } from '../../model/disk-contents.ts';
import type { HostFacts } from '../../model/facts.ts';
import type { Finding } from '../../model/findings.ts';
import type { DiskUsage } from '../../model/host.ts';
import { findingKind } from '../kind.ts';

/** What can go without harm to an application, the gentlest first. */
const dispensable: readonly DiskConsumer['kind'][] = ['build cache', 'unused images', 'log'];
const sizeText = (bytes: number): string => humanSize(bytes, 3);

/** A host's problems come in the order of causes, so the first one explains the others. */
export const symptomsOfUnfit = [
  ...['host-unfit', 'etcd-down', 'manager-cannot-store', 'manager-port-closed'],
  ...['node-down', 'node-unheard', 'node-without-session', 'node-silent', 'services', 'mount-full'],
  // A manager with a full disk cannot store that its own task has ended.
  'task-without-container',
];
export const unfitText = (hostname: string): string => `${hostname} gets no new tasks; those that run stay`;

const full = findingKind(
  {
    name: 'disk-full',
    check: 'host',
    reports: 'a data root that is full, with what takes the room',
    explains: symptomsOfUnfit,
  },
  (hostname: string, disk: DiskUsage, contents: DiskContents) => ({
    severity: 'fail',
    subject: `${hostname}: the disk of ${disk.path} is full`,
    affects: unfitText(hostname),
    ...roomOn(hostname, disk, contents),
  }),
);

const almostFull = findingKind(
  { name: 'disk-low', check: 'host', reports: 'a data root that is low on space, with what takes the room' },
  (hostname: string, disk: DiskUsage, contents: DiskContents) => ({
    severity: 'warn',
    subject: `${hostname}: the disk of ${disk.path} is almost full`,
    affects: 'when it is full, containers cannot start or write files, and log lines are lost',
    ...roomOn(hostname, disk, contents),
  }),
);

export function lowSpace({ node, usage, diskContents }: Pick<HostFacts, 'node' | 'usage' | 'diskContents'>): Finding[] {
  const disk = usage?.disks.find(({ path }) => path === diskContents?.path);
  if (!diskContents || !disk || lackOf(disk, 'low') !== 'space') return [];
  return [(lackOf(disk, 'full') === 'space' ? full : almostFull)(node.hostname, disk, diskContents)];
}

function roomOn(hostname: string, disk: DiskUsage, contents: DiskContents) {
  const { consumers, problem } = contents;
  const [largest] = consumers;
  const enough = consumers.filter(({ bytes }) => bytes >= shortfallOf(disk, 'low'));
  const gentlest = dispensable.flatMap((kind) => enough.filter((each) => each.kind === kind))[0];
  // A log that has filled the disk would take the room that a gentler remedy makes.
  const target = largest?.kind === 'log' ? largest : (gentlest ?? largest);
  const named = [...new Set([largest, target])].flatMap((each) => (each ? describe(each) : []));
  const room = `${sizeText(disk.free)} of ${sizeText(disk.size)} are free`;
  return {
    seen: `${room}; ${named.join('; ') || `what takes the room is unknown: ${problem}`}`,
    remedy: target ? remedyFor(target, hostname, disk.path, contents) : 'skein system df --cluster',
    evidence: consumers.filter(({ bytes }) => bytes >= disk.size / 100).map(describe),
    about: { nodes: [hostname] },
  };
}

function describe(consumer: DiskConsumer): string {
  const size = sizeText(consumer.bytes);
  switch (consumer.kind) {
    case 'log':
      return `the log of container ${consumer.name} takes ${size}${consumer.isRotated ? '' : ', and has no max-size'}`;
    case 'container':
      return `the files that container ${consumer.name} has written take ${size}`;
    case 'volume':
      return `volume ${consumer.name} takes ${size}`;
    case 'other':
      return `${consumer.name}, which is not Skein's, takes ${size}`;
    case 'build cache':
      return `the build cache takes ${size}`;
    case 'unused images':
      return `unused images take about ${size}`;
    case 'used images':
      return `the images of containers take about ${size}`;
    case 'rest':
      return `Skein's other files take ${size}`;
    default:
      return `files outside of Skein's data root take ${size}`;
  }
}

function remedyFor(consumer: DiskConsumer, host: string, root: string, { cleansUp }: DiskContents): string {
  const largestIn = (place: string): string => `du -xh --max-depth=2 ${place} | sort -h | tail`;
  switch (consumer.kind) {
    case 'log': {
      const path = shellWord(consumer.path);
      const limit = consumer.isRotated ? 'a lower' : 'a';
      const command = `truncate -s 0 ${path}${consumer.isRotated ? ` && rm -f ${path}.[0-9]*` : ''}`;
      return `on ${host}: ${command} # empties the log, so copy it first if you need it. Then set ${limit} --log-opt max-size`;
    }
    case 'build cache':
      return `on ${host}: docker builder prune --force`;
    case 'unused images':
      return cleansUp
        ? `on ${host}, look through "docker image ls", and remove what you do not need. Skein itself removes only images that their registry has and no service needs`
        : `on ${host}, set "disk-cleanup": true in daemon.json, and run "systemctl reload skein". That removes only images that their registry has and no service needs`;
    case 'volume':
      return `enlarge the disk, or move the volume to a node with room: skein volume move ${consumer.name} NODE`;
    case 'container':
      return `on ${host}, move or remove files that the container does not need. "docker diff ${consumer.name}" lists them`;
    case 'other':
      return `on ${host}, move ${shellWord(consumer.name)} to another disk, or enlarge this one`;
    case 'outside':
      return `on ${host}, enlarge the disk, or move files away. These are the largest: ${largestIn(`"$(stat -c %m ${shellWord(root)})"`)}`;
    default:
      return `on ${host}, enlarge the disk. These are the largest parts: ${largestIn(shellWord(root))}`;
  }
}
