/** Containers that run with less confinement than their settings ask for. */
import type { HostFacts } from '../../model/facts.ts';
import type { Finding } from '../../model/findings.ts';
import { findingKind } from '../kind.ts';
import { aboutContainer, type View } from '../view.ts';

/** A container that lacks only these is still confined. */
const extraLayers = ['newer masks', 'AppArmor'];

type Exposed = NonNullable<HostFacts['confinement']>['exposed'][number];

const notConfined = findingKind(
  { name: 'container-unconfined', check: 'host', reports: 'a container that runs without its confinement' },
  (hostname: string, container: Exposed) => ({
    severity: 'warn',
    subject: `${hostname}: container ${container.name} is not confined`,
    affects: 'its processes may be able to take over the host',
    seen: `it runs without ${container.lacks.join(', ')}, which a new start would give it`,
    remedy: restart(hostname, [container]),
    about: aboutContainer(container, hostname),
  }),
);

const olderDefaults = findingKind(
  { name: 'confinement-outdated', check: 'host', reports: 'containers that a restart would protect better (a note)' },
  (hostname: string, containers: readonly Exposed[]) => {
    const names = new Set(containers.map(({ name, service }) => service || name));
    return {
      severity: 'note',
      subject: `${hostname}: a restart adds newer protections to ${[...names].join(', ')}`,
      remedy: restart(hostname, containers),
      evidence: containers.map(({ name, lacks }) => `${name} runs without ${lacks.join(', ')}`),
      about: { nodes: [hostname] },
    };
  },
);

const noParser = findingKind(
  { name: 'apparmor-without-parser', check: 'host', reports: 'AppArmor without its parser (a note)' },
  (hostname: string) => ({
    severity: 'note',
    subject: `${hostname}: containers start without an AppArmor profile, because the package apparmor is missing`,
    seen: 'the kernel has AppArmor, but apparmor_parser is not installed',
    remedy: `on ${hostname}: apt-get install apparmor, then restart the containers`,
    about: { nodes: [hostname] },
  }),
);

export function checkConfinement(view: View): Finding[] {
  return view.hosts.flatMap(({ node: { hostname }, confinement }) => {
    const { exposed = [], lacksAppArmorParser } = confinement ?? {};
    const { open = [], outdated = [] } = Object.groupBy(
      exposed.filter(({ service }) => !view.isRemoved(service)),
      ({ lacks }) => (lacks.every((protection) => extraLayers.includes(protection)) ? 'outdated' : 'open'),
    );
    return [
      ...open.map((container) => notConfined(hostname, container)),
      ...(outdated.length > 0 ? [olderDefaults(hostname, outdated)] : []),
      ...(lacksAppArmorParser ? [noParser(hostname)] : []),
    ];
  });
}

function restart(hostname: string, containers: readonly Exposed[]): string {
  const names = containers.filter(({ service }) => service === '').map(({ name }) => name);
  const services = new Set(containers.map(({ service }) => service).filter(Boolean));
  return [
    ...[...services].map((service) => `docker service update --force ${service}`),
    ...(names.length > 0 ? [`on ${hostname}: docker restart ${names.join(' ')}`] : []),
  ].join('; ');
}
