/** Skein, and the dockerd that it is compared with. Only the long form starts that one. */
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { isLong } from '../../../packages/skein/src/base/testing.ts';
import type { Cluster } from '../../support/cluster.ts';
import { type Comparison, compareWithDockerd, type Seen } from '../../support/recorded.ts';
import { Engine } from './engine.ts';

export class Pair {
  readonly skein: Engine;
  readonly dockerd: Engine | undefined;

  private constructor(skein: Engine, dockerd: Engine | undefined) {
    this.skein = skein;
    this.dockerd = dockerd;
  }

  /** Starts Skein on node1, and dockerd on node2. */
  static async start(cluster: Cluster): Promise<Pair> {
    const skein = await Engine.start(cluster, 'skein', 'node1');
    return new Pair(skein, isLong ? await Engine.start(cluster, 'dockerd', 'node2') : undefined);
  }

  /** @returns the same Skein with dockerd 28, which starts on node3. */
  async withCurrentDockerd(): Promise<Pair> {
    const { cluster } = this.skein;
    return new Pair(this.skein, isLong ? await Engine.start(cluster, 'dockerd', 'node3', '28') : undefined);
  }

  get running(): Engine[] {
    return this.dockerd ? [this.skein, this.dockerd] : [this.skein];
  }

  /** A subtest that requires the same observations of both engines. */
  compare(
    context: TestContext,
    name: string,
    observe: (engine: Engine) => Promise<Seen>,
    options: Pick<Comparison, 'isSame' | 'dependsOnMachine'> = {},
  ): Promise<void> {
    const dockerd = (): Promise<Seen> => observe(this.dockerd ?? assert.fail('no dockerd runs'));
    return context.test(name, () =>
      compareWithDockerd({ name, skein: () => observe(this.skein), dockerd, ...options }),
    );
  }
}
