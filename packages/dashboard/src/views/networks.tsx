/** Networks with their services: two services reach each other if they share a row, and policy allows it. */
import type { ClusterState } from '../api/types.ts';
import { reach } from '../asked.ts';
import { count } from '../model/format.ts';
import { policyText, reachText } from '../model/policy.ts';
import { cluster, filter, matches, subject } from '../state.ts';

/** Services join them without naming them, or not at all. */
const builtIn = ['bridge', 'host', 'none', 'ingress', 'docker_gwbridge', 'skein-https'];

type Service = ClusterState['services'][number];

export function NetworksView() {
  const { services = [], manager } = cluster.value ?? {};
  const networks = cluster.value?.networks.filter(({ name }) => !builtIn.includes(name)) ?? [];
  const members = new Map(
    networks.map(({ name }) => [name, services.filter((service) => service.networks.includes(name))]),
  );
  const size = (name: string): number => members.get(name)?.length ?? 0;
  const shown = networks
    .filter(({ name }) => matches(name) || members.get(name)?.some((service) => matches(service.name)))
    .toSorted((left, right) => size(right.name) - size(left.name) || left.name.localeCompare(right.name));
  const selected = subject.value?.kind === 'service' ? subject.value.name : undefined;
  const own = services.find(({ name }) => name === selected)?.networks ?? [];
  if (shown.length === 0)
    return (
      <div class="empty">
        <h1>{filter.value === '' ? 'No networks yet.' : `Nothing is called “${filter.value}”.`}</h1>
        {filter.value === '' && <code>docker network create --driver overlay backend</code>}
      </div>
    );
  return (
    <div class="networks-view">
      <p class="hint">{hintOf(selected)}</p>
      <ul class="networks">
        {shown.map(({ id, name, subnets, policy }) => (
          <li key={id} class={selected !== undefined && !own.includes(name) ? 'dim' : ''}>
            <button
              type="button"
              class="identity"
              data-row={`network ${name}`}
              onClick={() => {
                subject.value = { kind: 'network', name };
              }}
            >
              <b>{name}</b>
              <span class="note">{subnets.join(', ')}</span>
            </button>
            <span class="number">{manager && count(size(name))}</span>
            <div class="members">
              {members.get(name)?.map((service) => (
                <Member key={service.id} service={service} network={name} />
              ))}
              {manager && size(name) === 0 && <span class="none">no services</span>}
              <Rules policy={policy} members={members.get(name) ?? []} />
            </div>
          </li>
        ))}
      </ul>
    </div>
  );
}

function hintOf(selected: string | undefined): string {
  if (!cluster.value?.manager) return 'Only managers know the services and the policy of a network.';
  if (selected === undefined)
    return 'Services on one network reach each other, unless policy restricts that. Select one to see what it reaches. A raised number counts its networks.';
  const { answer, error } = reach.value;
  if (answer !== undefined) return `${selected} reaches the services that are not dimmed.`;
  return error === undefined ? `Asking what ${selected} reaches…` : `What ${selected} reaches is unknown: ${error}`;
}

/** The rules for connections on a network: its own, and those of its services. */
function Rules({ policy, members }: { readonly policy: Service['policy']; readonly members: readonly Service[] }) {
  const guarded = members.filter((service) => service.policy?.from !== undefined);
  if (policy === undefined && guarded.length === 0) return null;
  const others = guarded.length > 0 ? 'Every other service' : 'Every service';
  return (
    <ul class="rules" aria-label="Policy">
      {guarded.map(({ id, name, policy: own }) => (
        <li key={id}>
          <b>{name}</b> {policyText(own, 'service')}
        </li>
      ))}
      {policy !== undefined && (
        <li>
          {policy.from !== undefined && <b>{others}</b>} {policyText(policy, 'network')}
        </li>
      )}
    </ul>
  );
}

function Member({
  service: { name, stack, networks },
  network,
}: {
  readonly service: Service;
  readonly network: string;
}) {
  const isSelected = subject.value?.kind === 'service' && subject.value.name === name;
  // The network usually has the name of its stack, too.
  const short = stack !== '' && network.startsWith(`${stack}_`) ? name.replace(`${stack}_`, '') : name;
  const server = reach.value.answer?.servers.find((each) => each.name === name && each.network === network);
  const limit = server === undefined ? '' : reachText(server);
  const isDim = server?.ports?.length === 0 || (filter.value !== '' && !matches(name));
  return (
    <button
      type="button"
      class={`member ${isDim ? 'dim' : ''}`}
      aria-pressed={isSelected}
      title={networks.length > 1 ? `also on ${networks.filter((other) => other !== network).join(', ')}` : name}
      onClick={() => {
        subject.value = isSelected ? undefined : { kind: 'service', name };
      }}
    >
      {short}
      {networks.length > 1 && <sup>{networks.length}</sup>}
      {limit !== '' && <small> {limit}</small>}
    </button>
  );
}
