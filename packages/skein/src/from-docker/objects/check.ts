/** Finds what Skein would refuse or do differently, with the engine's own checks, and the disk space that a move needs. */

import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { plainDefaults } from '../../runtime/container/defaults.ts';
import { type ContainerDefaults, checkDriver } from '../../runtime/container/index.ts';
import { checkVolumeName } from '../../runtime/container/mounts/volume-driver.ts';
import { difference, type Finding, objectRefusals, refusal } from '../findings.ts';
import { requireAcceptable } from './check-container.ts';
import { checkNetworks } from './check-networks.ts';
import { inOrder, missingOwners } from './container-request.ts';
import { deviceOf, linkTarget, mountIn } from './directories.ts';
import type { Container, Inventory, Network, Volume } from './inventory.ts';
import { logFiles, logPlace } from './logs.ts';
import { pluginsIn } from './plugins.ts';
import { isElsewhere } from './volumes.ts';

const run = promisify(execFile);
const measureTimeoutMs = 3600_000;

/** @param defaults from Skein's future settings. @param present the networks that Skein has already. */
export async function checkInventory(
  inventory: Inventory,
  defaults: ContainerDefaults = plainDefaults,
  present: readonly Network[] = [],
): Promise<Finding[]> {
  const { plugins, volumes, networks, containers } = inventory;
  const findings = plugins.map((name) =>
    refusal(
      `plugin ${name}: Skein runs volume plugins only. Run "docker plugin disable ${name}" once nothing needs it`,
    ),
  );
  for (const volume of volumes) findings.push(...(await checkVolume(inventory, volume)));
  findings.push(...(await checkNetworks(networks, present)));
  for (const container of inOrder(containers)) findings.push(...(await checkContainer(inventory, container, defaults)));
  return findings;
}

const dataOf = ({ dataRoot }: Inventory, { Name }: Volume): string => join(dataRoot, 'volumes', Name, '_data');

async function checkVolume(inventory: Inventory, volume: Volume): Promise<Finding[]> {
  const what = `volume ${volume.Name}`;
  const findings = await objectRefusals(what, () => {
    checkVolumeName(volume.Name);
    checkDriver(volume.Driver, volume.Options);
  });
  const mounted = findings.length > 0 || isElsewhere(volume) ? undefined : await mountIn(dataOf(inventory, volume));
  if (mounted === undefined) return findings;
  return [refusal(`${what}: ${mounted} is a mount point. Mount it elsewhere, and put a symbolic link in its place`)];
}

async function checkContainer(
  inventory: Inventory,
  container: Container,
  defaults: ContainerDefaults,
): Promise<Finding[]> {
  const { containers, images } = inventory;
  const { Name, Image, State, HostConfig: host } = container;
  const what = `container ${Name}`;
  if (!images.some(({ Id }) => Id === Image))
    return [refusal(`${what}: its image was removed. Remove the container, or create it again`)];
  const [owner] = missingOwners(container, containers);
  if (owner !== undefined)
    return [refusal(`${what}: it shares a namespace with ${owner}, which is a task or was removed. Remove it`)];
  const findings = await objectRefusals(what, () => requireAcceptable(container, inventory, defaults));
  const ports = Object.values(host.PortBindings).flat();
  const differences = [
    [host.Links.length > 0, 'its links become names only, without variables such as DB_PORT'],
    [host.LogConfig.Type === 'local', 'its log of the driver "local" begins anew'],
    [State.Running && host.AutoRemove, 'it has --rm, so files that it writes while it stops are kept only in volumes'],
    [
      State.Running && (host.PublishAllPorts || ports.some(({ HostPort }) => HostPort === '')),
      'ports that dockerd has chosen for it change',
    ],
  ] as const;
  return [...findings, ...differences.filter(([applies]) => applies).map(([, text]) => difference(`${what}: ${text}`))];
}

/** @returns the bytes that the move takes on the file system of Skein's data root, which need not exist yet. */
export async function spaceNeeded(inventory: Inventory, skeinRoot: string): Promise<number> {
  const { dataRoot, layerBytes, containers, volumes } = inventory;
  const device = deviceOf(skeinRoot);
  const changed = containers.reduce((sum, { SizeRw }) => sum + SizeRw, 0);
  // Skein keeps each layer as an archive and unpacked. dockerd stores the changed files once more.
  let bytes = 2 * (layerBytes + changed) + (deviceOf(dataRoot) === device ? changed : 0);
  const logs = containers.flatMap(({ Id }) => {
    const place = logPlace(dataRoot, Id);
    return logFiles(place).map((name) => join(place.directory, name));
  });
  const data = volumes.filter((volume) => !isElsewhere(volume)).map((volume) => dataOf(inventory, volume));
  const plugins = pluginsIn(dataRoot).map((id) => join(dataRoot, 'plugins', id));
  for (const path of [...data, ...logs, ...plugins])
    if (existsSync(path) && linkTarget(path) === undefined && deviceOf(path) !== device) bytes += await sizeOf(path);
  return bytes;
}

async function sizeOf(path: string): Promise<number> {
  const options = ['--summarize', '--one-file-system', '--block-size=1'];
  // du fails if a running container deletes a file meanwhile, and still prints the sum.
  const { stdout } = await run('du', [...options, path], { timeout: measureTimeoutMs }).catch(
    (error: { stdout?: string }) => {
      if (!error.stdout) throw error;
      return { stdout: error.stdout };
    },
  );
  return Number.parseInt(stdout, 10);
}
