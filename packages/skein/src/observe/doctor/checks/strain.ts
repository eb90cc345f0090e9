/** Containers that run, but suffer from a limit or lack something. */
import { outOfMemoryText } from '../../../base/containers/evidence.ts';
import { renewCommand } from '../../causes/remedies.ts';
import type { Finding } from '../../model/findings.ts';
import type { StrainFacts } from '../../model/task-facts.ts';
import { findingKind } from '../kind.ts';
import { plural, type View } from '../view.ts';
import { mountFinding } from './mounts.ts';
import { memoryRemedy, type Owner, recreate, sufferer, update } from './task-advice.ts';

type Strain<Name extends keyof StrainFacts> = NonNullable<StrainFacts[Name]>;

/** The kernel's default for fs.nr_open. A container with a higher limit would not start. */
const mostDescriptors = 2 ** 20;

const change = ({ service, name, hostname }: Owner, ofService: string, ofContainer: string): string =>
  service === '' ? `on ${hostname}: docker update ${ofContainer} ${name}` : update(service, ofService);

const losesProcesses = findingKind(
  { name: 'memory-kills', check: 'programs', reports: 'a running container whose processes are killed for memory' },
  (owner: Owner, { count, limit }: Strain<'memoryKills'>) => ({
    severity: 'warn',
    ...sufferer(owner, 'loses processes for lack of memory'),
    because: `${outOfMemoryText(limit)}: the kernel has killed ${count} of its processes`,
    remedy: memoryRemedy(owner, limit),
  }),
);

const isThrottled = findingKind(
  { name: 'cpu-throttled', check: 'programs', reports: 'a container that is throttled in half of all periods' },
  (owner: Owner, { share, limit, most }: Strain<'throttled'>) => {
    const cpus = Math.min(Math.max(1, 2 * limit), most);
    return {
      severity: 'warn',
      ...sufferer(owner, 'is throttled by its CPU limit'),
      seen: `it used up its limit of ${limit} CPUs in ${Math.round(share * 100)}% of the recent periods`,
      remedy: change(owner, `--limit-cpu ${cpus}`, `--cpus ${cpus}`),
    };
  },
);

const hasZombies = findingKind(
  { name: 'zombies', check: 'programs', reports: 'a container that has 100 zombies', explains: ['pids-limit'] },
  (owner: Owner, { program, count, needsInit }: Strain<'zombies'>) => ({
    severity: 'warn',
    ...sufferer(owner, 'piles up zombies'),
    because: `${program} has not waited for at least ${count} processes that have ended`,
    remedy: needsInit
      ? recreate(owner, '--init', '--init')
      : `the program has to wait for its children. Until it does: ${renewCommand(owner)}`,
  }),
);

const cannotFork = findingKind(
  { name: 'pids-limit', check: 'programs', reports: 'a container that has reached its pids limit' },
  (owner: Owner, limit: number) => {
    const raised = Math.max(2 * limit, 100);
    return {
      severity: 'warn',
      ...sufferer(owner, 'cannot start processes or threads'),
      because: `it has reached its pids limit of ${limit}`,
      remedy: change(owner, `--limit-pids ${raised}`, `--pids-limit ${raised}`),
    };
  },
);

const cannotOpen = findingKind(
  { name: 'open-files-limit', check: 'programs', reports: 'a program that has reached its limit of open files' },
  (owner: Owner, { program, limit }: Strain<'descriptors'>) => {
    const files = `nofile=${Math.max(2 * limit, 1024)}`;
    return {
      severity: 'warn',
      ...sufferer(owner, 'has no file descriptor left'),
      because: `${program} has reached its limit of ${limit} open files`,
      remedy:
        2 * limit > mostDescriptors
          ? renewCommand(owner)
          : recreate(owner, `--ulimit-add ${files}`, `--ulimit ${files}`),
    };
  },
);

const notHealthy = findingKind(
  { name: 'never-healthy', check: 'programs', reports: 'a container that does not become healthy' },
  (owner: Owner, { evidence, isLate }: Strain<'starting'>) => ({
    severity: isLate ? 'warn' : 'note',
    ...sufferer(owner, isLate ? 'does not become healthy' : 'is not healthy yet'),
    seen: evidence,
    remedy: `on ${owner.hostname}: docker logs --tail 20 ${owner.name}`,
  }),
);

export function checkStrain(view: View): Finding[] {
  const all = view.hosts.flatMap(({ node: { hostname }, strains = [] }) =>
    strains
      .filter(({ service }) => !view.skips(service, 'programs') && !view.isRemoved(service))
      .flatMap((strain) => findingsOf(strain, { ...strain, hostname })),
  );
  return [...Map.groupBy(all, ({ subject }) => subject).values()].flatMap(merged);
}

/** The tasks of a service share a finding. */
function merged(same: readonly Finding[]): Finding[] {
  const [first, ...others] = same;
  if (first === undefined || others.length === 0) return [...same];
  const nodes = [...new Set(same.flatMap(({ about }) => about?.nodes ?? []))];
  const affects = `${first.affects}, and ${plural(others.length, 'other task')}`;
  return [{ ...first, affects, about: { ...first.about, nodes } }];
}

function findingsOf(strain: StrainFacts, owner: Owner): Finding[] {
  const { memoryKills, throttled, pidsLimit, descriptors, zombies, starting, mounts = [] } = strain;
  return [
    ...mounts.map((mount) => mountFinding(owner, mount)),
    memoryKills && losesProcesses(owner, memoryKills),
    throttled && isThrottled(owner, throttled),
    zombies && hasZombies(owner, zombies),
    pidsLimit === undefined ? undefined : cannotFork(owner, pidsLimit),
    descriptors && cannotOpen(owner, descriptors),
    starting && notHealthy(owner, starting),
  ].filter((each) => each !== undefined);
}
