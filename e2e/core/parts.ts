/** Several subjects share one lab, because a lab costs more than most tests in it. */
import type { TestContext } from 'node:test';
import { Cluster } from '../support/cluster.ts';

export interface Stage {
  readonly cluster: Cluster;
  readonly context: TestContext;
  /**
   * Waits until no other part is active, and keeps it so until this part ends. Call it before restarting a daemon, or
   * before changing or inspecting a whole host. Parts take their turns in the order of their list.
   */
  alone(): Promise<void>;
}

/** Until it is `alone`, a part uses asynchronous commands, and names and ports of its own. */
export interface Part {
  readonly title: string;
  run(stage: Stage): Promise<void>;
}

export const part = (title: string, run: Part['run']): Part => ({ title, run });

/** Starts a lab that has to end without symptoms, unless the test names them in `skipFinalChecks`. */
export const startLab: typeof Cluster.start = (name, nodes, options) =>
  Cluster.start(name, nodes, { symptoms: true, ...options });

/**
 * Runs parts side by side. With SKEIN_PART, only those whose title contains its value run.
 * @param context of a test with `concurrency: true`.
 */
export async function runParts(context: TestContext, cluster: Cluster, parts: readonly Part[]): Promise<void> {
  const quiet: Promise<void>[] = [];
  const ends: Promise<void>[] = [];
  const allListed = Promise.withResolvers<void>();
  for (const { title, run } of parts.filter(({ title }) => title.includes(process.env.SKEIN_PART ?? ''))) {
    const earlier = [...ends];
    const { promise, resolve: becomeQuiet } = Promise.withResolvers<void>();
    const alone = async (): Promise<void> => {
      becomeQuiet();
      await allListed.promise;
      await Promise.all([...quiet, ...earlier]);
    };
    quiet.push(promise);
    ends.push(context.test(title, (own) => run({ cluster, context: own, alone })).then(becomeQuiet));
  }
  allListed.resolve();
  await Promise.all(ends);
}
