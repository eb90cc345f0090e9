/** Parses the body of POST /containers/create: the container's config, host config and network endpoints. */
import { isIP, isIPv4, isIPv6 } from 'node:net';
import { posix } from 'node:path';
import type * as z from 'zod';
import { requirePrintable } from '../../base/index.ts';
import { endpointSettings as checkEndpointOptions } from '../../net/local/index.ts';
import type { EndpointRequest } from '../../net/sandbox/types.ts';
import type { ContainerConfig, Healthcheck, HostConfig } from '../../runtime/container/types.ts';
import type { StandaloneCreate } from '../../runtime/standalone/types.ts';
import { invalid } from '../errors.ts';
import type { ContainerCreateBody, endpointSettings, healthcheck } from './container-body.ts';
import { checkNames, checkValues, refuseConflicts, refuseUnsupported } from './container-checks.ts';
import { mountSpec } from './container-mounts.ts';

type Body = ContainerCreateBody;
type HostBody = Body['HostConfig'];

/** The notations of Go's net.ParseMAC. */
const macForm = /^(?:[0-9a-f]{2}([:-])(?:[0-9a-f]{2}\1){4}[0-9a-f]{2}|(?:[0-9a-f]{4}\.){2}[0-9a-f]{4})$/i;

/** @returns the request for one endpoint. @throws SkeinError InvalidArgument, also for bad driver options. */
export function endpointRequest(settings: z.infer<typeof endpointSettings> | null, mac = ''): EndpointRequest {
  const ipv6Address = settings?.IPAMConfig.IPv6Address ?? '';
  if (ipv6Address !== '' && !isIPv6(ipv6Address)) throw invalid(`invalid IPv6 address: ${ipv6Address}`);
  const ipv4Address = settings?.IPAMConfig.IPv4Address ?? '';
  if (ipv4Address !== '' && !isIPv4(ipv4Address)) throw invalid(`invalid IPv4 address: ${ipv4Address}`);
  const linkLocalAddresses = settings?.IPAMConfig.LinkLocalIPs ?? [];
  for (const address of linkLocalAddresses) {
    if (isIP(address) === 0 || address.includes('%'))
      throw invalid(`invalid endpoint settings:\ninvalid link-local IP address: ${address}`);
    if (!/^(169\.254\.|fe[89ab][0-9a-f]:)/i.test(address))
      throw invalid(`invalid link local IP address: ${address}: use one in 169.254.0.0/16 or fe80::/10`);
  }
  const chosenMac = settings?.MacAddress || mac;
  if (chosenMac !== '' && !macForm.test(chosenMac)) throw invalid(`invalid MAC address ${chosenMac}`);
  const { DriverOpts: options = {}, GwPriority: gatewayPriority = 0 } = settings ?? {};
  checkEndpointOptions(options);
  requirePrintable('network alias', settings?.Aliases ?? []);
  const links = settings?.Links ?? [];
  requirePrintable('link', links);
  return {
    aliases: settings?.Aliases ?? [],
    ...(links.length > 0 && { links }),
    ipv4Address,
    ipv6Address,
    mac: chosenMac,
    ...(linkLocalAddresses.length > 0 && { linkLocalAddresses }),
    ...(Object.keys(options).length > 0 && { options }),
    ...(gatewayPriority !== 0 && { gatewayPriority }),
  };
}

/** First API version with StartInterval in health checks; earlier ones ignore it (moby daemon/server/router). */
export const startIntervalSince = 44;

/** @param name '' to generate one. @throws SkeinError InvalidArgument, or Unimplemented for unsupported options. */
export function standaloneCreate(name: string, body: Body, apiVersion: number): StandaloneCreate {
  if (body.Healthcheck !== undefined && apiVersion < startIntervalSince) body.Healthcheck.StartInterval = 0;
  if (body.NetworkDisabled) body.HostConfig.NetworkMode = 'none';
  refuseUnsupported(body.HostConfig);
  refuseConflicts(body);
  if (body.Image === '') throw invalid('no command specified');
  body.WorkingDir &&= posix.resolve(body.WorkingDir);
  const named = Object.entries(body.NetworkingConfig.EndpointsConfig);
  // Without a mode, the container is only on the networks that are named.
  body.HostConfig.NetworkMode ||= named[0]?.[0] ?? '';
  // Docker's client repeats the links of an endpoint here. They belong to the endpoint alone.
  const ofEndpoints = named.flatMap(([network, settings]) => (isDefault(network) ? [] : (settings?.Links ?? [])));
  body.HostConfig.Links = body.HostConfig.Links.filter((link) => !ofEndpoints.includes(link));
  checkNames(body);
  checkValues(body);
  const networks = new Map(named.map(([network, settings]) => [network, endpointRequest(settings, body.MacAddress)]));
  const first = body.HostConfig.NetworkMode || 'default';
  if (body.MacAddress !== '' && !networks.has(first)) networks.set(first, endpointRequest(null, body.MacAddress));
  return { name, config: containerConfig(body), hostConfig: hostConfigOf(body.HostConfig), networks };
}

const isDefault = (network: string): boolean => network === 'default' || network === 'bridge';

/** @returns the container's own configuration, without its host's. */
export function containerConfig(body: Body): ContainerConfig {
  const { HostConfig: _host, NetworkingConfig: _networks, MacAddress: _mac, ...config } = body;
  const { Healthcheck, StopTimeout, StopSignal, ExposedPorts, Volumes, ...rest } = config;
  return {
    ...rest,
    ExposedPorts: { ...ExposedPorts, ...publishedKeys(body.HostConfig) },
    Volumes,
    ...(Healthcheck && isGiven(Healthcheck) && { Healthcheck: healthcheckOf(Healthcheck) }),
    ...(StopTimeout !== undefined && StopTimeout !== null && { StopTimeout }),
    ...(StopSignal !== '' && { StopSignal }),
  };
}

/** Shortest duration in a health check, in nanoseconds (moby api/types/container: MinimumDuration). */
const minimumDuration = 1_000_000;

const isGiven = ({ Test, ...numbers }: z.infer<typeof healthcheck>): boolean =>
  Test.length > 0 || Object.values(numbers).some((number) => number !== 0);

/** @returns the health check without its zero values, as Docker stores it. @throws SkeinError InvalidArgument. */
function healthcheckOf({ Test, Retries, ...durations }: z.infer<typeof healthcheck>): Healthcheck {
  if (Retries < 0) throw invalid('Retries in Healthcheck cannot be negative');
  const given = Object.entries(durations).filter(([, duration]) => duration !== 0);
  const short = given.find(([, duration]) => duration < minimumDuration);
  if (short !== undefined) throw invalid(`${short[0]} in Healthcheck cannot be less than 1ms`);
  return { Test, ...Object.fromEntries(given), ...(Retries > 0 && { Retries }) };
}

function publishedKeys({ PortBindings }: HostBody): Record<string, object> {
  return Object.fromEntries(Object.keys(PortBindings).map((key) => [key.includes('/') ? key : `${key}/tcp`, {}]));
}

function hostConfigOf(host: HostBody): HostConfig {
  const { Init, MemorySwap, MemorySwappiness, MaskedPaths, ReadonlyPaths, DeviceRequests, ...rest } = host;
  return {
    ...rest,
    NetworkMode: host.NetworkMode || 'default',
    Mounts: host.Mounts.map(mountSpec),
    ...(MemorySwap !== 0 && { MemorySwap }),
    ...(MemorySwappiness !== undefined && { MemorySwappiness }),
    ...(DeviceRequests?.length && { DeviceRequests }),
    ...(MaskedPaths && { MaskedPaths }),
    ...(ReadonlyPaths && { ReadonlyPaths }),
    ...(Init !== null && Init !== undefined && { Init }),
    // A name of Docker's for runc.
    Runtime: host.Runtime === 'io.containerd.runc.v2' ? 'runc' : host.Runtime,
  };
}
