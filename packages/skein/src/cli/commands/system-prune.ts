import { CommandError } from '../../base/command-error.ts';
import { command } from '../command/command.ts';
import { confirm } from './confirm.ts';
import { pruneContainers } from './container/lifecycle.ts';
import { pruneCluster } from './data/disks.ts';
import { pruneImages } from './image.ts';
import { pruneNetworks } from './network.ts';
import { finishPrune } from './prune.ts';
import { pruneVolumes } from './volume.ts';

export const prune = command(
  'prune [OPTIONS]',
  'Remove unused data',
  `
  -a, --all        Remove all unused images not just dangling ones
  --cluster        Prune all nodes, except what services and their rollbacks need
  --filter filter  Provide filter values (e.g. "label=<key>=<value>")
  -f, --force      Do not prompt for confirmation
  --volumes        Prune anonymous volumes
  `,
  async (context, flags) => {
    const filters = flags.list('filter');
    const [all, volumes, cluster] = [flags.on('all'), flags.on('volumes'), flags.on('cluster')];
    if (volumes && filters.some((filter) => filter.startsWith('until='))) {
      throw new CommandError('ERROR: The "until" filter is not supported with "--volumes"');
    }
    if (!flags.on('force') && !(await confirm(context, warningOf({ all, volumes, cluster }, filters)))) return;
    if (cluster) return await pruneCluster(context, filters, { all, volumes });
    finishPrune(context, [
      await pruneContainers(context, filters),
      await pruneNetworks(context, filters),
      volumes ? await pruneVolumes(context, filters, false) : {},
      await pruneImages(context, filters, all),
    ]);
  },
);

function warningOf(
  { all, volumes, cluster }: Record<'all' | 'volumes' | 'cluster', boolean>,
  filters: readonly string[],
): string {
  const what = [
    cluster ? 'all stopped containers and their logs, including the logs of ended tasks' : 'all stopped containers',
    'all networks not used by at least one container',
    ...(volumes ? ['all anonymous volumes not used by at least one container'] : []),
    all ? 'all images without at least one container associated to them' : 'all dangling images',
    ...(cluster ? ['unused build cache'] : []),
  ];
  const items = (list: readonly string[]): string => list.map((item) => `  - ${item}\n`).join('');
  const filtered =
    filters.length > 0 ? `\n  Items to be pruned will be filtered with:\n${items([...filters].sort())}` : '';
  const where = cluster ? ' on ALL NODES, except what services and their rollbacks need' : '';
  return `WARNING! This will remove${where}:\n${items(what)}${filtered}`;
}
