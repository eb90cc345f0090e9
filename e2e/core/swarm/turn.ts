import { assertHealthy } from '../../support/health.ts';
import { type Part, part } from '../parts.ts';

/** A part that has the lab to itself, and starts on hosts without a swarm. The swarm that it leaves must be healthy. */
export const inNewSwarm = (title: string, run: Part['run']): Part =>
  part(title, async (stage) => {
    const { cluster, alone } = stage;
    await alone();
    const leave = '[ $(docker info -f {{.Swarm.LocalNodeState}}) = inactive ] || docker swarm leave --force';
    for (const host of ['node2', 'node1']) cluster.must(host, ['sh', '-ec', leave]);
    await run(stage);
    await assertHealthy(cluster.lab, []);
  });
