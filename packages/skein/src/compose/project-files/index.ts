/** Lets the files that a project mounts travel with its deployment. They become secrets, because some are keys. */
import { createHash } from 'node:crypto';
import { CommandError } from '../../base/command-error.ts';
import { partTarget, sentFilesLabel } from '../../base/containers/sent-files.ts';
import type { EngineClient } from '../../base/engine-api/index.ts';
import { inputLimits } from '../../base/input/limited.ts';
import { skeinLabels } from '../../base/labels/index.ts';
import { bytesSize } from '../../base/text/size.ts';
import { scoped, serviceName } from '../convert/scope.ts';
import { serviceSpec } from '../convert/service.ts';
import type { Stack } from '../read/load.ts';
import type { ComposeFileObject } from '../read/schema.ts';
import { mapValues } from '../read/values.ts';
import { nameOf } from '../stack-objects.ts';
import { type Choice, chooseAlone, withWriters } from './choice.ts';
import { type ProjectMount, projectMounts, writesOf } from './mounts.ts';
import { askNodes } from './nodes.ts';
import { slugOf } from './remedy.ts';

/** The managers keep all versions in memory (docs/reference/limits.md). */
const maxStackBytes = 16 * 1024 ** 2;
/** A secret's name has 64 characters, and needs room for the numbers of a part and of a version. */
const maxNameLength = 56;

/** @returns the stack with secrets in place of the mounts whose files travel. @throws CommandError if a task would lack its files. */
export async function withProjectFiles(
  { client, reporter }: { readonly client: EngineClient; readonly reporter: { warn(line: string): void } },
  stack: Stack,
  isCompose: boolean,
): Promise<Stack> {
  if (!Object.values(stack.services).some(({ volumes }) => volumes?.some(({ type }) => type === 'bind'))) return stack;
  const deployed = await client.list('/services');
  const mounts = projectMounts(stack, deployed);
  if (mounts.length === 0) return stack;
  const nodes = await askNodes(client, stack, mounts);
  if (!nodes) return withoutAnswer(stack, mounts, isCompose ? reporter : undefined);

  const situation = { stack, nodes, isCompose };
  const written = Object.keys(stack.services).map((key) => serviceName(stack.name, key));
  const others = deployed.filter((service) => !written.includes(nameOf(service))).map(({ Spec }) => Spec);
  let choices = mounts.map((mount) => chooseAlone(mount, situation));
  // A writable file that stays is one more written path.
  for (let round = 0; round < 2; round++) {
    const planned = withTrees(stack, choices);
    const specs = Object.keys(stack.services).map((key) => serviceSpec(stack.name, key, planned));
    const writers = [...specs, ...others].flatMap(writesOf);
    choices = choices.map((choice) => withWriters(choice, writers, situation));
  }
  refuse(choices);
  const result = withTrees(stack, choices);
  checkSize(result);
  for (const { note } of choices) if (note) reporter.warn(note);
  return result;
}

/** One remedy serves all mounts of a path. That of a writer comes first, because it is the cause for the readers. */
function refuse(choices: readonly Choice[]): void {
  const failed = choices.filter(({ error }) => error);
  const errors = [...Map.groupBy(failed, ({ mount }) => mount.source).values()].map((group) => {
    const first = group.find(({ mount }) => !mount.volume.read_only) ?? group[0];
    const others = group.filter((choice) => choice !== first).map(({ mount }) => mount.key);
    return first?.error + (others.length > 0 ? `\nChange the mount of ${others.join(', ')} in the same way.` : '');
  });
  if (errors.length > 0) throw new CommandError([...errors, 'Nothing was changed.'].join('\n'));
}

function withoutAnswer(stack: Stack, mounts: readonly ProjectMount[], reporter?: { warn(line: string): void }): Stack {
  const sent = mounts.find(({ wasSent }) => wasSent);
  if (sent)
    throw new CommandError(
      `service ${sent.key}: ${sent.name} travels with the deployment, but this manager cannot take it: run this version of Skein on all managers`,
    );
  for (const [key, own] of Map.groupBy(mounts, (mount) => mount.key))
    reporter?.warn(
      `WARNING: service ${key}: this manager cannot take the project's files, so each node needs its own ${own.map(({ source }) => source).join(', ')}`,
    );
  return stack;
}

function withTrees(stack: Stack, choices: readonly Choice[]): Stack {
  const secrets: Record<string, ComposeFileObject> = { ...stack.secrets };
  const services = mapValues(stack.services, (service, key) => {
    const own = choices.flatMap(({ mount, tree }) => (tree && mount.key === key ? { mount, tree } : []));
    if (own.length === 0) return service;
    const references = own.flatMap(({ mount, tree }) =>
      partsOf(tree).map((data, index) => {
        const source = keyOf(stack.name, mount) + (index === 0 ? '' : `-${index + 1}`);
        // With this label, also the first version is removed when nothing uses it.
        secrets[source] = { data, labels: { [skeinLabels.versionOf.key]: scoped(stack.name, source) } };
        return { source, target: partTarget(mount.target, index) };
      }),
    );
    const targets = own.map(({ mount }) => mount.target).sort();
    return {
      ...service,
      volumes: service.volumes?.filter((volume) => !own.some(({ mount }) => mount.volume === volume)),
      secrets: [...(service.secrets ?? []), ...references],
      labels: { ...service.labels, [sentFilesLabel]: JSON.stringify(targets) },
    };
  });
  return { ...stack, services, secrets };
}

function partsOf(tree: Buffer): Buffer[] {
  const size = inputLimits.secret.bytes;
  return Array.from({ length: Math.ceil(tree.length / size) }, (_, index) =>
    tree.subarray(index * size, (index + 1) * size),
  );
}

/** Mounts that show the same files have the same key. It depends neither on the contents nor on the checkout. */
function keyOf(stack: string, { name, points }: ProjectMount): string {
  const hash = createHash('sha256')
    .update(JSON.stringify([name, ...points]))
    .digest('hex')
    .slice(0, 8);
  const room = maxNameLength - scoped(stack, `-${hash}`).length;
  return room > 0 ? `${slugOf(name).slice(0, room)}-${hash}` : hash;
}

function checkSize({ secrets }: Stack): void {
  const bytes = Object.values<ComposeFileObject>(secrets).reduce((sum, { data }) => sum + (data?.length ?? 0), 0);
  if (bytes > maxStackBytes)
    throw new CommandError(
      `the files that the stack mounts have ${bytesSize(bytes)}, and only ${bytesSize(maxStackBytes)} travel with a deployment: put some of them into an image or a volume`,
    );
}
