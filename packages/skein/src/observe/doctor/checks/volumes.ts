/** Whether a slot runs without the data that it had, or that its user may expect, or beside another writer. */
import type { ClusterFacts } from '../../model/facts.ts';
import type { Finding } from '../../model/findings.ts';
import { findingKind } from '../kind.ts';
import type { View } from '../view.ts';

type Doubtful = NonNullable<ClusterFacts['doubtfulVolumes']>[number];

/** The user has to decide about the data, also after the node has returned. */
const common = { check: 'services', standsAlone: true } as const;

const leftBehind = findingKind(
  { ...common, name: 'volume-left-behind', reports: 'a slot that has failed over to a new volume' },
  ({ service, slot, volume, old, now }: NonNullable<ClusterFacts['leftVolumes']>[number]) => ({
    severity: 'warn',
    subject: `${slot} has left a copy of volume ${volume} on ${old}`,
    affects: `what ${slot} wrote on ${old}: it is still there, but may be missing on ${now}`,
    seen: `${slot} has changed to a copy on ${now}, and Skein knows of no move that brought its files along`,
    remedy: `compare the files of both. Then keep the copy in use: skein volume assign --from ${now} ${volume} ${now}; or return to the older one, which lacks what was written since: skein volume assign --from ${now} ${volume} ${old}`,
    about: { services: [service], nodes: [old, now] },
  }),
);

const unmounted = findingKind(
  { ...common, name: 'volume-unmounted', reports: "a slot that no longer mounts its image's volume" },
  ({ service, slot, volume, node, remedy }: NonNullable<ClusterFacts['unmountedVolumes']>[number]) => ({
    severity: 'warn',
    subject: `${slot} runs without the files that it had in volume ${volume}`,
    affects: `what ${slot} wrote before an update: it is still on ${node}`,
    seen: 'the image declares that volume no more, or another mount has taken its place',
    remedy,
    about: { services: [service], nodes: [node] },
  }),
);

const assign = ({ node, volume }: Doubtful, to: string): string => `skein volume assign --from ${node} ${volume} ${to}`;

const outdated = findingKind(
  {
    ...common,
    name: 'volume-outdated',
    reports: 'a slot with an outdated copy of its volume',
    explains: ['replicas-missing'],
  },
  (facts: Doubtful) => {
    const { service, slot, volume, node, other } = facts;
    return {
      severity: 'fail',
      subject: `${slot} has an outdated copy of volume ${volume}`,
      affects: `what was written on ${other}: it is still there, but not on ${node}. No new task starts meanwhile`,
      seen: `${other} has a newer copy that the managers did not know of, as after the restore of their backup`,
      remedy: `use the newer copy: ${assign(facts, other)}; or keep the older one: ${assign(facts, node)}`,
      about: { services: [service], nodes: [node, other] },
    };
  },
);

const beside = findingKind(
  {
    ...common,
    name: 'volume-twice',
    reports: 'a slot that has got a new volume while another node has one of that name',
  },
  (facts: Doubtful) => {
    const { service, slot, volume, node, other } = facts;
    return {
      severity: 'warn',
      subject: `${slot} has got a new volume ${volume} on ${node}`,
      affects: `what volume ${volume} has on ${other}: ${slot} does not see it`,
      seen: `${other} has a volume of that name, which the slot could not use when it started`,
      remedy: `use that copy: ${assign(facts, other)}; or keep both: ${assign(facts, node)}`,
      about: { services: [service], nodes: [node, other] },
    };
  },
);

const twoWriters = findingKind(
  {
    ...common,
    name: 'two-writers',
    reports: 'two tasks that write to the same data, although no file or label allows that',
  },
  ({ service, slots, where, remedy }: NonNullable<ClusterFacts['undeclaredWriters']>[number]) => ({
    severity: 'warn',
    subject: `${slots.join(' and ')} both write to ${where}`,
    affects: 'the files there: two writers destroy a database',
    seen: 'Skein has no record of a stack file that declares both, and their labels do not ask to share',
    remedy,
    about: { services: [service] },
  }),
);

export function checkVolumes(view: View): Finding[] {
  const { leftVolumes = [], doubtfulVolumes = [], undeclaredWriters = [] } = view.snapshot.cluster ?? {};
  const isChecked = ({ service }: { service: string }): boolean =>
    !view.skips(service, 'services') && !view.isRemoved(service);
  return [
    ...leftVolumes.filter(isChecked).map((each) => leftBehind(each)),
    ...(view.snapshot.cluster?.unmountedVolumes ?? []).filter(isChecked).map((each) => unmounted(each)),
    ...doubtfulVolumes.filter(isChecked).map((each) => (each.why === 'newer' ? outdated : beside)(each)),
    ...undeclaredWriters.filter(isChecked).map((each) => twoWriters(each)),
  ];
}
