import { CommandError } from '../../../base/command-error.ts';
import type { ContainerUpdate } from '../../../base/engine-api/index.ts';
import { containerPath } from '../../../base/engine-client/containers.ts';
import { parseBytes } from '../../../base/input/units.ts';
import { command } from '../../command/command.ts';
import type { Flags } from '../../command/flags.ts';
import { givenFlags } from '../../command/given.ts';
import { forEachName } from '../each.ts';
import { limitFlags, restartPolicy } from './run-flags.ts';

export const update = command(
  'update [OPTIONS] CONTAINER [CONTAINER...]',
  'Update configuration of one or more containers',
  `
  --blkio-weight uint         Block IO (relative weight), between 10 and 1000, or 0 to disable
  ${limitFlags}
  --restart string            Restart policy to apply when a container exits
  `,
  async (context, flags, names) => {
    const body = changesOf(flags);
    if (Object.values(body).every((value) => value === undefined)) {
      throw new CommandError('you must provide one or more flags when using this command');
    }
    await forEachName(context, names, async (name) => {
      const answer = await context.client.post(`${containerPath(name)}/update`, { body });
      for (const warning of answer.Warnings ?? []) context.err.write(`${warning}\n`);
      return name;
    });
  },
);

function changesOf(flags: Flags): ContainerUpdate {
  const { number, text, bytes, decimal } = givenFlags(flags);
  const swap = flags.text('memory-swap');
  return {
    BlkioWeight: number('blkio-weight'),
    CpuPeriod: number('cpu-period'),
    CpuQuota: number('cpu-quota'),
    CpuShares: number('cpu-shares'),
    PidsLimit: number('pids-limit'),
    CpusetCpus: text('cpuset-cpus'),
    CpusetMems: text('cpuset-mems'),
    Memory: bytes('memory'),
    MemoryReservation: bytes('memory-reservation'),
    ...(swap && { MemorySwap: swap === '-1' ? -1 : parseBytes(swap) }),
    NanoCpus: decimal('cpus'),
    ...(flags.changed('restart') && { RestartPolicy: restartPolicy(flags.text('restart')) }),
  };
}
