/** The defaults in force, and their differences from those of a release. */
import { type Default, hostDefaults, releaseHas, swarmDefaults, wordOf } from '../../base/defaults.ts';
import type { DefaultChange, DefaultsDiff, Info } from '../../base/engine-api/index.ts';
import type { Service } from '../../base/swarmkit/gen/objects_pb.js';
import {
  defaultsRelease,
  followsVolumesDefault,
  hasDefault,
  isChosen,
  mountsOf,
  serviceName,
} from '../../swarm/manager/index.ts';
import type { ReadTransaction } from '../../swarm/store/index.ts';
import type { NodeDefaults } from '../node-defaults.ts';
import type { Engine } from '../types.ts';

type Host = NodeDefaults & { readonly Node: string };

/** Only a manager knows the swarm's values. */
export function defaultsInfo({ defaults, swarm }: Engine): NonNullable<Info['Defaults']> {
  const entry = (row: Default, isOn: boolean, Chosen: boolean) => ({
    Name: row.name,
    Value: wordOf(row, isOn),
    Chosen,
  });
  const own = hostDefaults.map((row) => entry(row, defaults.has(row.name), defaults.chosen(row.name) !== undefined));
  if (!swarm.status().controlAvailable) return { Host: defaults.release, Values: own };
  return swarm.control().store.view((tx) => ({
    Host: defaults.release,
    Swarm: defaultsRelease(tx),
    Values: [...own, ...swarmDefaults.map((row) => entry(row, hasDefault(tx, row.name), isChosen(tx, row.name)))],
  }));
}

const changeOf = (row: Default, isOn: boolean, Nodes: string[], concerns: string[]): DefaultChange => ({
  Name: row.name,
  From: wordOf(row, !isOn),
  To: wordOf(row, isOn),
  Change: isOn ? row.change : `No longer: ${row.change}`,
  Risk: (isOn && row.risk) || '',
  Nodes,
  Concerns: [...new Set(concerns)].sort(),
});

/** @param tx undefined outside of a swarm. @param unasked a line for each node that has not answered. */
export function defaultsDiff(
  target: string,
  hosts: readonly Host[],
  tx?: ReadTransaction,
  unasked: readonly string[] = [],
): DefaultsDiff {
  const Changes: DefaultChange[] = [];
  const Kept: string[] = [];
  for (const row of hostDefaults) {
    const isOn = releaseHas(target, row.name);
    const differing = hosts.filter(({ values }) => values[row.name]?.isOn !== isOn);
    const { kept = [], due = [] } = Object.groupBy(differing, ({ values }) =>
      values[row.name]?.isChosen ? 'kept' : 'due',
    );
    const concerns = isOn ? due.flatMap(({ values }) => values[row.name]?.concerns ?? []) : [];
    if (due.length > 0) Changes.push(changeOf(row, isOn, namesOf(due), concerns));
    if (kept.length > 0)
      Kept.push(
        `${row.name} stays ${wordOf(row, !isOn)} on ${namesOf(kept).join(', ')}: daemon.json or a flag of the daemon sets it`,
      );
  }
  for (const row of swarmDefaults) {
    const isOn = releaseHas(target, row.name);
    if (tx === undefined || hasDefault(tx, row.name) === isOn) continue;
    const services = row.name === 'volumes' ? tx.list('service').filter((each) => followsVolumesDefault(tx, each)) : [];
    if (!isChosen(tx, row.name)) Changes.push(changeOf(row, isOn, [], services.map(serviceName)));
    else Kept.push(`${row.name} stays ${wordOf(row, !isOn)}: change it with "skein swarm update --${row.name}"`);
  }
  return {
    Release: tx ? defaultsRelease(tx) : (hosts[0]?.release ?? ''),
    Target: target,
    Nodes: hosts.map(({ Node, release }) => ({ Node, Release: release })),
    Changes,
    Kept,
    Notes: tx ? serviceNotes(tx) : [],
    Failures: [
      ...unasked,
      ...hosts.flatMap(({ Node, problem }) => (problem ? `${Node} could not apply its defaults: ${problem}` : [])),
    ],
  };
}

const namesOf = (hosts: readonly Host[]): string[] => hosts.map(({ Node }) => Node);

/** Differences from a new cluster that are in the services' own files. */
function serviceNotes(tx: ReadTransaction): string[] {
  const note = (fits: (service: Service) => boolean, text: string): string[] => {
    const names = tx.list('service').filter(fits).map(serviceName).sort();
    return names.length > 0 ? [`${names.join(', ')}: ${text}`] : [];
  };
  // Only the stack file knows whether such a port has the address 0.0.0.0.
  const mayBeOpen = ({ spec }: Service): boolean =>
    !releaseHas(defaultsRelease(tx), 'volumes') &&
    spec?.annotations?.labels['com.docker.stack.namespace'] !== undefined &&
    (spec.endpoint?.ports.length ?? 0) > 0;
  return [
    ...note(
      ({ spec }) => mountsOf(spec?.task).some(({ source }) => /\/run\/(docker|skein)\.sock$/.test(source)),
      "a bind of the API's socket gives full control. If reading is enough, replace it with the container label skein.socket=read",
    ),
    ...note(
      mayBeOpen,
      'a port that a stack file publishes on 0.0.0.0 may be open on IPv6, too. "skein stack deploy" then prints the command that closes it',
    ),
  ];
}
