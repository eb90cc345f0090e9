/** Containers that run with less confinement than their settings ask for. */
import type { HostFacts } from '../facts.ts';
import type { Finding } from '../types.ts';
import type { View } from '../view.ts';

/** A container that lacks only these is still confined. */
const extraLayers = ['newer masks', 'AppArmor'];

type Exposed = NonNullable<HostFacts['confinement']>['exposed'][number];

export function checkConfinement({ hosts }: View): Finding[] {
  return hosts.flatMap(({ node: { hostname }, confinement }) => {
    const { exposed = [], withOwnRoutes = [], lacksAppArmorParser } = confinement ?? {};
    const { open = [], outdated = [] } = Object.groupBy(exposed, ({ lacks }) =>
      lacks.every((protection) => extraLayers.includes(protection)) ? 'outdated' : 'open',
    );
    return [
      ...open.map((container) => notConfined(hostname, container)),
      ...(outdated.length > 0 ? [olderDefaults(hostname, outdated)] : []),
      ...(withOwnRoutes.length > 0 ? [ownRoutes(hostname, withOwnRoutes)] : []),
      ...(lacksAppArmorParser ? [noParser(hostname)] : []),
    ];
  });
}

function notConfined(hostname: string, container: Exposed): Finding {
  return {
    check: 'host',
    severity: 'warn',
    subject: `${hostname}: container ${container.name} is not confined`,
    affects: 'its processes may be able to take over the host',
    cause: `it runs without ${container.lacks.join(', ')}, which a new start would give it`,
    remedy: restart(hostname, [container]),
  };
}

function olderDefaults(hostname: string, containers: readonly Exposed[]): Finding {
  const names = new Set(containers.map(({ name, service }) => service || name));
  return {
    check: 'host',
    severity: 'note',
    subject: `${hostname}: a restart adds newer protections to ${[...names].join(', ')}`,
    remedy: restart(hostname, containers),
    evidence: containers.map(({ name, lacks }) => `${name} runs without ${lacks.join(', ')}`),
  };
}

function ownRoutes(hostname: string, names: readonly string[]): Finding {
  return {
    check: 'host',
    severity: 'warn',
    subject: `${hostname}: docker.sock serves Skein's own routes to ${[...new Set(names)].join(', ')}`,
    affects: "a proxy such as Portainer passes them on unchecked, so its users could get the swarm's secrets",
    remedy: `run "skein defaults adopt". Or on ${hostname}, set "limit-docker-socket" to true in daemon.json and restart skeind, or to false to end this warning`,
  };
}

function noParser(hostname: string): Finding {
  return {
    check: 'host',
    severity: 'note',
    subject: `${hostname}: containers start without an AppArmor profile, because the package apparmor is missing`,
    cause: 'the kernel has AppArmor, but apparmor_parser is not installed',
    remedy: `on ${hostname}: apt-get install apparmor, then restart the containers`,
  };
}

function restart(hostname: string, containers: readonly Exposed[]): string {
  const names = containers.filter(({ service }) => service === '').map(({ name }) => name);
  const services = new Set(containers.map(({ service }) => service).filter(Boolean));
  return [
    ...[...services].map((service) => `docker service update --force ${service}`),
    ...(names.length > 0 ? [`on ${hostname}: docker restart ${names.join(' ')}`] : []),
  ].join('; ');
}
