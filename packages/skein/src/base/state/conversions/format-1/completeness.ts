/** A record that is restored after the conversion would keep its old format. So the conversion waits for missing ones. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { DamagedState } from '../../damage.ts';
import { layoutOf } from '../../layout.ts';
import { hasProcess, runsInOwnNamespace, type Source, taskIdOf } from './records.ts';

/** @throws DamagedState with the missing records of running containers. */
export function requireRecords(source: Source): void {
  const paths = new Set([...neededPaths(source)].map((path) => join(source.dataRoot, path)));
  const missing = [...paths].filter((path) => !existsSync(path));
  const remedy = `give it up: run "touch ${layoutOf(source.dataRoot).giveUp}"`;
  if (missing.length > 0) throw new DamagedState(missing.map((path) => ({ path, problem: 'is missing', remedy })));
}

function* neededPaths(source: Source): Iterable<string> {
  const { dataRoot, execRoot, overlays, containers, standalone, dropped } = source;
  for (const id of overlays.keys())
    if (existsSync(join(execRoot, 'containers', id))) yield `containers/${id}/config.json`;
  for (const [id, container] of containers) {
    if (!hasProcess(container) || existsSync(join(dataRoot, `sandbox/${id}.json`))) continue;
    if (taskIdOf(container) === '') yield `local/containers/${id}.json`;
    if (runsInOwnNamespace(container, source) && !dropped.has(id)) yield `network/sandboxes/${id}.json`;
    for (const { live } of standalone.get(id)?.networks ?? [])
      if (live?.kind === 'bridge') yield `local/networks/${live.networkId}.json`;
  }
}
