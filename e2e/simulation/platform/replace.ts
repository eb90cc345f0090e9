/** Replaces functions of Node's modules for simulated processes. All other code keeps the real ones. */
import { type Process, running } from './process.ts';

type Model<Arguments extends unknown[]> = (
  call: { process: Process; real: (...given: unknown[]) => unknown },
  ...given: Arguments
) => unknown;

export function replace<Owner extends object, Arguments extends unknown[]>(
  owner: Owner,
  name: keyof Owner & string,
  model: Model<Arguments>,
): void {
  const original = owner[name] as (...given: unknown[]) => unknown;
  const real = (...given: unknown[]): unknown => original.apply(owner, given);
  const value = (...given: Arguments): unknown =>
    running.process ? model({ process: running.process, real }, ...given) : real(...given);
  Object.defineProperty(owner, name, { value, configurable: true, writable: true, enumerable: true });
}

/** For clocks and random numbers without a model: a seed could not repeat a run that uses them. */
export function forbid<Owner extends object>(owner: Owner, ...names: (keyof Owner & string)[]): void {
  for (const name of names)
    replace(owner, name, () => {
      // The product would catch an error.
      console.error(new Error(`the simulation has no model of ${name}: add one to e2e/simulation/platform`));
      process.exit(2);
    });
}
