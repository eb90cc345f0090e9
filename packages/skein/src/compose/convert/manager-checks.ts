/** Runs the manager's own checks on a stack, so that a deployment does not stop halfway. It needs no daemon. */
import { create } from '@bufbuild/protobuf';
import { endpointSpec } from '../../api/convert/endpoint.ts';
import { networkCreateToSpec } from '../../api/convert/network.ts';
import { networkCreateBody, withIpv6 } from '../../api/convert/node-network.ts';
import { configSpec, secretSpec } from '../../api/convert/secret.ts';
import { serviceSpec as serviceCodec } from '../../api/convert/service.ts';
import { CommandError } from '../../base/command-error.ts';
import type { Service as ListedService } from '../../base/engine-api/index.ts';
import { SkeinError } from '../../base/index.ts';
import { type Service, ServiceSchema } from '../../base/swarmkit/gen/objects_pb.js';
import { AnnotationsSchema } from '../../base/swarmkit/gen/types_pb.js';
import { checkConfigSpec } from '../../swarm/manager/control/configs.ts';
import { applyLabels } from '../../swarm/manager/control/labels.ts';
import { checkFileName, checkName } from '../../swarm/manager/control/names.ts';
import { checkNetworkSettings } from '../../swarm/manager/control/networks.ts';
import { checkSecretSpec } from '../../swarm/manager/control/secrets.ts';
import { checkServiceSpec } from '../../swarm/manager/control/service-spec.ts';
import { checkHostNetwork, checkPorts } from '../../swarm/manager/control/services.ts';
import type { Stack } from '../read/load.ts';
import { fileSpec, networkRequest, usedNetworks } from './objects.ts';
import { scoped } from './scope.ts';
import { serviceSpec } from './service.ts';

/** What the swarm has of the stack. A manager accepts some mistakes in objects that exist already. */
export interface Deployed {
  readonly services: readonly ListedService[];
  /** Services that the deployment neither writes nor removes. They keep their ports. */
  readonly others: readonly ListedService[];
  /** Names. */
  readonly networks: ReadonlySet<string>;
  readonly secrets: ReadonlySet<string>;
  readonly configs: ReadonlySet<string>;
  readonly allowsEmptyFiles?: boolean;
}

/** @param deployed without it, the files of secrets and configs are not read. @throws CommandError in the manager's words. */
export function checkAsManager(stack: Stack, deployed?: Deployed): void {
  for (const key of usedNetworks(stack)) {
    const request = networkRequest(stack.name, key, stack.networks[key]);
    // Only the daemon knows other drivers.
    if (stack.networks[key]?.external?.external || request.Driver !== 'overlay') continue;
    if (deployed?.networks.has(request.Name ?? '')) continue;
    checking(`network ${key}`, () => {
      const spec = networkCreateToSpec(withIpv6(networkCreateBody.parse(request)));
      checkName(spec.annotations);
      checkNetworkSettings(spec);
    });
  }
  const checked = (deployed?.others ?? []).map(({ ID, Spec }): Service => {
    const endpoint = endpointSpec.decode(Spec?.EndpointSpec ?? {}, 'EndpointSpec');
    return create(ServiceSchema, { id: ID ?? '', spec: { annotations: { name: Spec?.Name ?? '' }, endpoint } });
  });
  for (const key of Object.keys(stack.services))
    checking(`service ${key}`, () => {
      const request = serviceSpec(stack.name, key, stack);
      const stored = deployed?.services.find(({ Spec }) => Spec?.Name === request.Name)?.Spec;
      const spec = serviceCodec.decode(request, 'ServiceSpec');
      checkServiceSpec(spec);
      applyLabels(spec, stored ? serviceCodec.decode(stored, 'ServiceSpec') : undefined);
      checkHostNetwork(spec, new Set(spec.task?.networks.map(({ target }) => target)));
      const service = create(ServiceSchema, { id: key, spec });
      checkPorts(service, checked);
      checked.push(service);
    });
  for (const kind of ['secret', 'config'] as const)
    for (const [key, item] of Object.entries(stack[`${kind}s`])) {
      if (item.external?.external) continue;
      checking(`${kind} ${key}`, () =>
        checkFileName(create(AnnotationsSchema, { name: item.name ?? scoped(stack.name, key) })),
      );
      if (deployed === undefined) continue;
      const request = fileSpec(stack.name, key, item);
      // An empty file keeps the data that exists.
      if (!request.Data && (deployed.allowsEmptyFiles || deployed[`${kind}s`].has(request.Name ?? ''))) continue;
      checking(`${kind} ${key}`, () =>
        kind === 'secret'
          ? checkSecretSpec(secretSpec.decode(request, 'SecretSpec'))
          : checkConfigSpec(configSpec.decode(request, 'ConfigSpec')),
      );
    }
}

function checking(what: string, check: () => void): void {
  try {
    check();
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error;
    throw new CommandError(`${what}: ${error.message.replace(/^rpc error: .*? desc = /, '')}`, 1, { cause: error });
  }
}
