/** Finds standalone containers that are unhealthy or keep restarting. The manager knows that of tasks. */
import { evidenceText } from '../../base/containers/evidence.ts';
import { loadExisting } from '../../base/index.ts';
import type { ContainerInspect, ContainerRuntime } from '../../runtime/container/index.ts';
import type { HostFacts } from '../model/facts.ts';
import { goesOn } from './replicas.ts';
import { ageOf, isSkipped, serviceOf } from './strain.ts';

type Failing = NonNullable<HostFacts['failing']>[number];

/** A container keeps restarting if it has done so this often, and has not run for long since. */
const restartLoop = { restarts: 3, calmMs: 30_000 } as const;

export async function failingOf(runtime: ContainerRuntime): Promise<Failing[]> {
  const standalone = (await runtime.list()).filter((each) => serviceOf(each) === '' && !isSkipped(each));
  return (await loadExisting(standalone, (container) => failureOf(runtime, container))).flat();
}

async function failureOf(runtime: ContainerRuntime, container: ContainerInspect): Promise<Failing[]> {
  const { Id, Name, State, RestartCount: restarts } = container;
  const unhealthy = State.Running && !State.Paused && State.Health?.Status === 'unhealthy';
  const ageMs = State.Restarting ? 0 : ageOf(container);
  const mayLoop = (State.Running || State.Restarting) && restarts >= restartLoop.restarts && goesOn(ageMs / 2, ageMs);
  if (!unhealthy && !mayLoop) return [];
  const evidence = await runtime.evidence(Id, unhealthy ? 'health' : 'exit');
  const { code = 0, ranMs = 0 } = evidence.exit ?? {};
  if (!unhealthy && ageMs >= restartLoop.calmMs && !(code !== 0 && goesOn(ranMs, ageMs))) return [];
  const exit = evidence.exit && { exitCode: code };
  return [{ name: Name.slice(1), restarts, unhealthy, ...exit, evidence: evidenceText(evidence) }];
}
