/** The defaults of this host, and what they concern here. A manager asks for them on a channel. */
import * as z from 'zod';
import { type DefaultName, hostDefaults } from '../base/defaults.ts';
import { diskSpace, lackOf } from '../base/host/disk-space.ts';
import { SkeinError } from '../base/index.ts';
import type { ContainerInspect } from '../runtime/container/index.ts';
import type { Engine } from './types.ts';

export const defaultsChannel = 'defaults';
export const defaultsFrame = 1;

export const nodeDefaultsShape = z.object({
  release: z.string(),
  /** Why the release's values are not in force, or ''. */
  problem: z.string(),
  /** By the default's name. */
  values: z.record(z.string(), z.object({ isOn: z.boolean(), isChosen: z.boolean(), concerns: z.array(z.string()) })),
});
export type NodeDefaults = z.infer<typeof nodeDefaultsShape>;

const serviceLabel = 'com.docker.swarm.service.name';
const unlimitedLog = z.object({ Type: z.literal('json-file'), Config: z.object({ 'max-size': z.never().optional() }) });

export function serveDefaults(engine: Engine): void {
  engine.nodes.channels.serve(defaultsChannel, async (_, caller, channel) => {
    if (!engine.nodes.mayOrder(caller))
      throw new SkeinError('PermissionDenied', `only managers may ask about defaults, and ${caller.nodeId} is not one`);
    await channel.sendJson(defaultsFrame, await nodeDefaults(engine));
  });
}

export async function nodeDefaults({ defaults, runtime, host }: Engine): Promise<NodeDefaults> {
  const problem = await defaults.problem();
  const running = (await runtime.list()).filter(({ State }) => State.Running);
  const named = (fits: (container: ContainerInspect) => boolean): string[] => [
    ...new Set(running.filter(fits).map(({ Name, Config }) => Config.Labels[serviceLabel] ?? Name.slice(1))),
  ];
  const isLow = lackOf(await diskSpace(host.dataRoot), 'low');
  const concerns: Partial<Record<DefaultName, string[]>> = {
    'disk-cleanup': isLow ? [`the disk of ${host.hostname}, which is almost full`] : [],
    'log-rotation': named(({ HostConfig }) => unlimitedLog.safeParse(HostConfig.LogConfig).success),
    'limit-docker-socket': named(({ Mounts }) => Mounts.some(({ Source }) => /\/run\/docker\.sock$/.test(Source))),
  };
  const values = hostDefaults.map(({ name }) => [
    name,
    { isOn: defaults.has(name), isChosen: defaults.chosen(name) !== undefined, concerns: concerns[name] ?? [] },
  ]);
  return { release: defaults.release, problem, values: Object.fromEntries(values) };
}
