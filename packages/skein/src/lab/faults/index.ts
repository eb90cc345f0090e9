/**
 * faults: breaks the way between two containers of a lab in one place, so that people can watch `skein trace` and `skein
 * doctor` find it.
 *
 * Skein would repair most of them within seconds. So the hosts' daemons pause their repairs until the last fault is removed.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import * as z from 'zod';
import { SkeinError } from '../../base/errors.ts';
import type { Lab } from '../lab.ts';
import { callHost } from './api.ts';
import { programFaults } from './applications.ts';
import { findWay, type Way } from './places.ts';
import { ruleFaults } from './rules.ts';
import { serviceFaults } from './services.ts';
import { tableFaults } from './tables.ts';
import type { Fault } from './types.ts';

export { listenForever } from './applications.ts';

export const faults: readonly Fault[] = [...serviceFaults, ...tableFaults, ...ruleFaults, ...programFaults].toSorted(
  (left, right) => left.name.localeCompare(right.name),
);

/** A fault that is in place. */
const injectedShape = z.object({ from: z.string(), to: z.string(), saved: z.unknown().optional() });
type Injected = z.infer<typeof injectedShape>;

export interface InjectedFault {
  readonly fault: Fault;
  readonly way: Way;
  /** Arguments of the `skein trace` that finds it. */
  readonly trace: readonly string[];
}

const directory = (lab: Lab): string => join(lab.paths.run, 'faults');
const file = (lab: Lab, name: string): string => join(directory(lab), `${name}.json`);

/** @returns the names of the faults that are in place. */
export const injected = (lab: Lab): string[] =>
  existsSync(directory(lab)) ? readdirSync(directory(lab)).map((name) => name.replace(/\.json$/, '')) : [];

/** @throws SkeinError NotFound for an unknown name, AlreadyExists if the fault is in place. */
export async function injectFault(
  lab: Lab,
  name: string,
  between: { from?: string | undefined; to?: string | undefined },
): Promise<InjectedFault> {
  const fault = findFault(name);
  if (injected(lab).includes(name)) throw new SkeinError('AlreadyExists', `the fault ${name} is already in place`);
  const way = await findWay(lab, between);
  await pauseRepairs(lab, true);
  try {
    const saved = await fault.inject(way);
    mkdirSync(directory(lab), { recursive: true });
    const entry: Injected = { from: way.from.name, to: way.to.name, saved };
    writeFileSync(file(lab, name), JSON.stringify(entry));
  } catch (error) {
    if (injected(lab).length === 0) await pauseRepairs(lab, false);
    throw error;
  }
  return { fault, way, trace: (await fault.trace?.(way)) ?? [way.from.name, way.to.name] };
}

/** Removes a fault. The rows of Skein are repaired when this returns. */
export async function removeFault(lab: Lab, name: string): Promise<void> {
  const fault = findFault(name);
  if (!existsSync(file(lab, name))) throw new SkeinError('NotFound', `the fault ${name} is not in place`);
  const { saved, ...between } = injectedShape.parse(JSON.parse(readFileSync(file(lab, name), 'utf8')));
  await fault.remove(await findWay(lab, between), saved);
  rmSync(file(lab, name));
  if (injected(lab).length === 0) await pauseRepairs(lab, false);
}

function findFault(name: string): Fault {
  const fault = faults.find((each) => each.name === name);
  if (fault !== undefined) return fault;
  throw new SkeinError('NotFound', `unknown fault "${name}": "skein lab fault --list" shows all`);
}

async function pauseRepairs(lab: Lab, paused: boolean): Promise<void> {
  const running = lab.hosts().filter(({ daemon }) => daemon !== undefined);
  await Promise.all(running.map(({ name }) => callHost(lab.host(name), 'POST', '/skein/lab/repairs', { paused })));
}
