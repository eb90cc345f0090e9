/** Finds what Skein would refuse or do differently, with the engine's own checks, and the disk space that a move needs. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { errorText, SkeinError } from '../../common/index.ts';
import { cdiEditsOf, checkDriver, validateCreate } from '../../container/index.ts';
import { rejectUnsupportedFields } from '../../engine/compatibility/reject.ts';
import { containerCreateBody } from '../../engine/convert/container-body.ts';
import { standaloneCreate, startIntervalSince } from '../../engine/convert/container-create.ts';
import { isNodeDriver, networkCreateBody, nodeNetworkConfig, withIpv6 } from '../../engine/convert/node-network.ts';
import { decodeBody } from '../../engine/schema.ts';
import { difference, type Finding, refusal, refusalsOf } from '../findings.ts';
import { containerRequest, inOrder, missingOwners } from './container-request.ts';
import { deviceOf, linkTarget, mountIn } from './directories.ts';
import type { Container, Inventory, Network, Volume } from './inventory.ts';
import { logFiles, logPlace } from './logs.ts';
import { networkRequest, userNetworks } from './networks.ts';
import { hasOptions } from './volumes.ts';

const run = promisify(execFile);
const measureTimeoutMs = 3600_000;

/** @param runtimes the names of the runtimes in Skein's configuration. @param cdiDirectories are from there, too. */
export async function checkInventory(
  inventory: Inventory,
  runtimes: readonly string[] = [],
  cdiDirectories: readonly string[] = [],
): Promise<Finding[]> {
  const { plugins, volumes, networks, containers } = inventory;
  const findings = plugins.map((name) =>
    refusal(`plugin ${name}: Skein has no plugins. Run "docker plugin disable ${name}" once nothing needs it`),
  );
  for (const volume of volumes) findings.push(...(await checkVolume(inventory, volume)));
  for (const network of userNetworks(networks))
    findings.push(...refused(`network ${network.Name}`, () => checkNetwork(network)));
  for (const container of inOrder(containers))
    findings.push(...(await checkContainer(inventory, container, runtimes, cdiDirectories)));
  return findings;
}

const refused = (what: string, check: () => void): Finding[] =>
  refusalsOf(what, check).map(({ text }) =>
    refusal(`${text.replace(/\.$/, '')}. Remove it, or create it again without that`),
  );

const dataOf = ({ dataRoot }: Inventory, { Name }: Volume): string => join(dataRoot, 'volumes', Name, '_data');

async function checkVolume(inventory: Inventory, volume: Volume): Promise<Finding[]> {
  const what = `volume ${volume.Name}`;
  const findings = refused(what, () => checkDriver(volume.Driver, volume.Options));
  const mounted = findings.length > 0 || hasOptions(volume) ? undefined : await mountIn(dataOf(inventory, volume));
  if (mounted === undefined) return findings;
  return [refusal(`${what}: ${mounted} is a mount point. Mount it elsewhere, and put a symbolic link in its place`)];
}

function checkNetwork(network: Network): void {
  const { ConfigOnly, Driver, EnableIPv4 } = network;
  if (!ConfigOnly && !isNodeDriver(Driver)) throw new SkeinError('Unimplemented', `Skein has no driver ${Driver}`);
  if (!ConfigOnly && !EnableIPv4) throw new SkeinError('Unimplemented', 'Skein does not support --ipv4=false');
  const request = networkRequest(network);
  rejectUnsupportedFields('network create', request);
  nodeNetworkConfig(withIpv6(decodeBody(networkCreateBody, request, 'NetworkCreateRequest')));
}

async function checkContainer(
  { containers, images }: Inventory,
  container: Container,
  runtimes: readonly string[],
  cdiDirectories: readonly string[],
): Promise<Finding[]> {
  const { Name, Image, State, HostConfig: host } = container;
  const what = `container ${Name}`;
  if (!images.some(({ Id }) => Id === Image))
    return [refusal(`${what}: its image was removed. Remove the container, or create it again`)];
  const [owner] = missingOwners(container, containers);
  if (owner !== undefined)
    return [refusal(`${what}: it shares a namespace with ${owner}, which is a task or was removed. Remove it`)];
  const { body, endpoints } = containerRequest(container, containers);
  const request = { ...body, Image, NetworkingConfig: { EndpointsConfig: Object.fromEntries(endpoints) } };
  const spec = () =>
    standaloneCreate(Name, decodeBody(containerCreateBody, request, 'ContainerCreate'), startIntervalSince);
  const findings = refused(what, () => {
    rejectUnsupportedFields('container create', request);
    const known = Object.fromEntries(runtimes.map((name) => [name, name]));
    validateCreate(spec(), { runtimes: known });
  });
  // dockerd also finds GPUs without a CDI file.
  if (findings.length === 0)
    await cdiEditsOf(spec().hostConfig, cdiDirectories).catch((error: unknown) =>
      findings.push(refusal(`${what}: ${errorText(error)}`)),
    );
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
  const data = volumes.filter((volume) => !hasOptions(volume)).map((volume) => dataOf(inventory, volume));
  for (const path of [...data, ...logs])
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
