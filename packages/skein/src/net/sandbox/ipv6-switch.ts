/** Whether a container turns IPv6 off with a sysctl. The kernel then drops the interface's IPv6 addresses. */
import { endpointSettings } from '../local/index.ts';
import type { ContainerNetworkSpec, NetworkPlace } from './types.ts';

export function turnsIpv6Off({ settings }: ContainerNetworkSpec, place: NetworkPlace, interfaceName = ''): boolean {
  const { sysctls } = endpointSettings(place.kind === 'bridge' ? place.request.options : place.options);
  const switches = ['all', 'IFNAME', interfaceName].map((name) => `net.ipv6.conf.${name}.disable_ipv6`);
  const given = Object.entries(settings.Sysctls ?? {}).map(([name, value]) => ({ name, value }));
  return [...given, ...sysctls].some(
    ({ name, value }) => switches.includes(name.replaceAll('/', '.')) && Number(value) !== 0,
  );
}
