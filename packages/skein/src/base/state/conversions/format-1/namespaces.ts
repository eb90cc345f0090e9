/** Format 1 gave containers' network namespaces random names. Format 2 derives the name from the container's ID. */
import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { NetworkNamespace, RouteSocket } from '@skein/netlink';
import type { ConversionContext } from '../../convert.ts';
import { hasProcess, readSource, runsInOwnNamespace } from './records.ts';

const mountTimeoutMs = 60_000;

const pathOf = (execRoot: string, sandboxId: string): string => join(execRoot, 'netns', sandboxId.slice(0, 12));

/** @returns the file of a container's namespace in format 2. */
export const namespacePath = (execRoot: string, containerId: string): string =>
  pathOf(execRoot, createHash('sha256').update(`skein sandbox of container ${containerId}`).digest('hex'));

/** Mounts each namespace at its new name, too. The daemon removes the old names when it adopts the containers. */
export async function nameNamespaces(context: ConversionContext): Promise<void> {
  const source = readSource(context);
  const { execRoot, overlays, containers, dropped, givesUp } = source;
  for (const [id, { sandboxId }] of overlays)
    if (sandboxId) await mountNamespace(pathOf(execRoot, sandboxId), namespacePath(execRoot, id));
  // Commit 6ed207d removed the old names, and connected empty namespaces in their place. The processes have the real ones.
  for (const [id, container] of containers) {
    const isGivenUp = givesUp && !overlays.has(id) && runsInOwnNamespace(container, source);
    if (!(dropped.has(id) || isGivenUp) || !hasProcess(container)) continue;
    await mountNamespace(`/proc/${container.state.Pid}/ns/net`, namespacePath(execRoot, id));
    if (!overlays.has(id)) removeGatewayLink(namespacePath(execRoot, id), id);
  }
}

async function mountNamespace(source: string, target: string): Promise<void> {
  // A reboot leaves no namespaces.
  if (!NetworkNamespace.exists(source)) return;
  if (NetworkNamespace.exists(target) && statSync(target).ino === statSync(source).ino) return;
  NetworkNamespace.delete(target);
  writeFileSync(target, '');
  await promisify(execFile)('mount', ['--bind', source, target], { timeout: mountTimeoutMs });
}

/** The link's address is in no record any more, so another container may get it. */
function removeGatewayLink(path: string, containerId: string): void {
  using namespace = NetworkNamespace.open(path);
  using route = RouteSocket.open(namespace);
  const link = route.links.list().find(({ alias }) => alias === `skein:gateway:${containerId}`);
  if (link) route.links.delete(link.index);
}
