/** Makes the data of a Compose project last: its services wait for their volumes, and share the node of a common one. */
import { CommandError } from '../../base/command-error.ts';
import { plannedNodeLabel } from '../../base/containers/compose-labels.ts';
import type { EngineClient, ServiceSpec, VolumeCheck } from '../../base/engine-api/index.ts';
import { resolveDigest } from '../../base/engine-client/images.ts';
import { together as atOnce } from '../../base/engine-client/together.ts';
import { skeinLabels } from '../../base/labels/index.ts';
import { serviceName } from '../convert/scope.ts';
import { serviceSpec } from '../convert/service.ts';
import type { Stack } from '../read/load.ts';
import type { ComposeService } from '../read/schema.ts';
import { mapValues } from '../read/values.ts';
import type { ImageOptions, PlannedService } from './services.ts';
import { ifFound, type Target } from './target.ts';

const volumesLabel = skeinLabels.volumes.key;

/** @returns the stack with the labels and constraints for that. @throws CommandError if they contradict the files. */
export async function withLastingData(
  { client, reporter }: Target,
  stack: Stack,
  options: ImageOptions,
): Promise<Stack> {
  const labelled = { ...stack, services: mapValues(stack.services, sharing) };
  const Services = await specsToCheck(client, labelled, options);
  const check = await ifFound(client.post('/skein/volumes/check', { body: { Services } }));
  if (check === undefined) {
    if (Object.keys(stack.volumes).length > 0)
      reporter.warn(
        'WARNING: the manager runs dockerd, so a task may start on a node that lacks its volumes: constrain such services to one node',
      );
    return stack;
  }
  for (const warning of check.Warnings) reporter.warn(warning);
  if (check.Errors.length > 0) throw new CommandError([...check.Errors, 'Nothing was changed.'].join('\n'));
  const services = mapValues(labelled.services, (service, key) => {
    const isMember = ({ Services: names }: { Services: string[] }) => names.includes(serviceName(stack.name, key));
    const [group, planned] = [check.Groups.find(isMember), check.Nodes.find(isMember)];
    const member = group ? together(service, group) : service;
    return planned ? startingOn(member, planned.NodeID) : member;
  });
  return { ...stack, services };
}

/** The platforms of an image limit its group's nodes. Registries are only asked for them if the nodes differ. */
async function specsToCheck(client: EngineClient, stack: Stack, options: ImageOptions): Promise<ServiceSpec[]> {
  const { resolveImage, withRegistryAuth, credentials } = options;
  const platforms = new Set(
    (await client.list('/nodes')).map(({ Description }) => JSON.stringify(Description?.Platform)),
  );
  const asksRegistry = platforms.size > 1 && resolveImage !== 'never';
  return await atOnce(Object.entries(stack.services), async ([key, { build, image = '', volumes = [] }]) => {
    const spec = serviceSpec(stack.name, key, stack);
    // The planning of the services warns about a registry that does not answer.
    if (asksRegistry && !build && volumes.length > 0)
      await resolveDigest(client, spec, withRegistryAuth ? credentials(image) : {});
    return spec;
  });
}

/**
 * Says which new services will not fail over. The manager has done so when it created them, except in a dry run, and except for
 * the volumes of their images.
 */
export async function noteTies({ client, reporter, isDryRun }: Target, plan: readonly PlannedService[]): Promise<void> {
  const Services = plan.flatMap(({ action, spec }) => (action === 'create' ? spec : []));
  if (Services.length === 0) return;
  const check = await ifFound(client.post('/skein/volumes/check', { body: { Services } }));
  for (const { Note, IsOfImage } of check?.Ties ?? []) if (isDryRun || IsOfImage) reporter.warn(Note);
}

/** Global services stay on their nodes, and jobs keep no anonymous volumes. */
function sharing(service: ComposeService): ComposeService {
  const { labels = {}, mode = '' } = service.deploy ?? {};
  const isFree = mode.startsWith('global') || (mode.endsWith('job') && !service.volumes?.length);
  if (isFree) return service;
  return { ...service, deploy: { ...service.deploy, labels: { [volumesLabel]: 'share', ...labels } } };
}

const startingOn = (service: ComposeService, nodeId: string): ComposeService => ({
  ...service,
  deploy: { ...service.deploy, labels: { ...service.deploy?.labels, [plannedNodeLabel]: nodeId } },
});

/** Later tasks follow the first one, and each keeps to the constraints of all. */
function together(service: ComposeService, { Volumes, Constraints }: VolumeCheck['Groups'][number]): ComposeService {
  const { labels, placement } = service.deploy ?? {};
  const deploy = {
    ...service.deploy,
    labels: {
      ...labels,
      ...((Volumes.length > 1 || Volumes[0]?.startsWith('/')) && { [skeinLabels.volumesWith.key]: Volumes.join(',') }),
    },
    ...(Constraints.length > 0 && { placement: { ...placement, constraints: Constraints } }),
  };
  return { ...service, deploy };
}
