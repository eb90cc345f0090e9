/** Says what a grant names in vain, and what it takes away. A new grant replaces all flags of the earlier one. */
import type { AccessRequest, DeployTerms, EngineClient, Grant, Service } from '../../../base/engine-api/index.ts';
import { stackLabel } from '../../../base/policy/index.ts';

type Terms = DeployTerms & { readonly Stacks?: string[]; readonly Networks?: string[] };

const lists = {
  stack: 'Stacks',
  domain: 'Domains',
  network: 'Networks',
  volume: 'Volumes',
  secret: 'Secrets',
  config: 'Configs',
} as const;

export async function grantWarnings(
  client: EngineClient,
  role: AccessRequest,
  earlier: Grant | undefined,
): Promise<string[]> {
  const now: Terms = role.Role === 'deploy' ? role : {};
  const [services, networks, secrets, configs] = await Promise.all([
    client.list('/services'),
    client.list('/networks'),
    client.list('/secrets'),
    client.list('/configs'),
  ]);
  const existing = {
    network: networks.map(({ Name }) => Name),
    secret: secrets.map(({ Spec }) => Spec?.Name),
    config: configs.map(({ Spec }) => Spec?.Name),
  };
  const missing = (['network', 'secret', 'config'] as const).flatMap((kind) =>
    (now[lists[kind]] ?? [])
      .filter((name) => !existing[kind].includes(name))
      .map((name) => `the ${kind} ${name} does not exist: create it, or correct --${kind}`),
  );
  const ofStacks = services.filter(({ Spec }) => now.Stacks?.includes(Spec?.Labels?.[stackLabel] ?? ''));
  const networkNames = new Map(networks.map(({ Id, Name }) => [Id, Name]));
  const withdrawn = Object.entries(lists).flatMap(([flag, list]) =>
    (earlier?.[list] ?? [])
      .filter((name) => !now[list]?.includes(name))
      .map((name) => {
        const users = ofStacks.filter((service) => usedBy(service, networkNames)[flag]?.includes(name));
        const use = `. It stays in use until you update or remove ${users.map(({ Spec }) => Spec?.Name).join(', ')}`;
        return `${role.Name} no longer has --${flag} ${name}${users.length > 0 ? use : ''}`;
      }),
  );
  const lifted = (['Egress', 'Addresses'] as const)
    .filter((term) => earlier?.[term] !== undefined && now[term] === undefined)
    .map((term) => `${role.Name} no longer has --${term.toLowerCase()} ${earlier?.[term]}`);
  return [...missing, ...withdrawn, ...lifted];
}

/** @returns the names of a service's objects, by their flag. */
function usedBy({ Spec }: Service, networkNames: ReadonlyMap<unknown, unknown>): Record<string, unknown[] | undefined> {
  const { ContainerSpec: container, Networks } = Spec?.TaskTemplate ?? {};
  return {
    network: Networks?.map(({ Target }) => networkNames.get(Target)),
    volume: container?.Mounts?.map(({ Source }) => Source),
    secret: container?.Secrets?.map(({ SecretName }) => SecretName),
    config: container?.Configs?.map(({ ConfigName }) => ConfigName),
  };
}
