/** Rules for the containers that write to volumes. */
import { volume } from '../application.ts';
import type { Host } from '../host.ts';
import type { Container } from '../kernel/kernel.ts';
import type { Rule, World } from '../world.ts';
import { isDrained, isGone } from './grace.ts';

/** The database writes a number each second. */
export function volumes(world: World): Rule {
  const writesOf = ({ kernel }: Container): number[] => kernel.volumes.volumes.get(volume)?.writes ?? [];
  let last = 0;
  return {
    started(container) {
      const [used] = container.volumes;
      if (used === undefined) return;
      const neighbour = container.kernel.running().find((each) => each !== container && each.volumes.includes(used));
      world.judge('writers', neighbour && `${container.name} starts beside ${neighbour.name}`);
      if (container.service !== 'db') return;
      const rival = world.running('db').find((each) => each !== container);
      const lack = writesOf(container).length !== last && `${container.name} starts without write ${last}`;
      world.judge('database', rival ? `${container.name} starts while ${rival.name} runs` : lack);
    },
    everySecond() {
      for (const container of world.running('db')) writesOf(container).push(++last);
    },
  };
}

/** A user who removes a node, or drains one whose host does not answer, says that its host is off. */
export function pluginVolumes(world: World): Rule {
  /** The hosts whose present mounts a user has written off. The rule of grace judges whether a host really is silent. */
  const writtenOff = new Set<Host>();
  return {
    committed(_, { control }) {
      for (const host of world.hosts) {
        const node = control.store.view((tx) => tx.get('node', host.nodeId));
        if (node === undefined || (isGone(node) && isDrained(node))) writtenOff.add(host);
        else if (host.kernel.pluginHolders.size === 0) writtenOff.delete(host);
      }
    },
    mountsPluginVolume(kernel) {
      const rivals = world.hosts.filter((host) => host.kernel !== kernel && host.kernel.pluginHolders.size > 0);
      const [rival] = rivals;
      const isAccepted = writtenOff.has(world.hostOf(kernel)) || rivals.every((host) => writtenOff.has(host));
      world.judge(
        'plugins',
        rival && `${kernel.machine.name} mounts it beside ${rival.name}`,
        rival && isAccepted && 'a user has removed one of the nodes, or drained it while it was gone',
      );
    },
  };
}
