/** Runs the manager's checks on the objects of a stack, and writes nothing. Clients use it too, where no manager can. */
import { create } from '@bufbuild/protobuf';
import type * as api from '../base/engine-api/index.ts';
import { SkeinError } from '../base/index.ts';
import { type Service, ServiceSchema } from '../base/swarmkit/gen/objects_pb.js';
import type { ServiceSpec } from '../base/swarmkit/gen/specs_pb.js';
import { AnnotationsSchema } from '../base/swarmkit/gen/types_pb.js';
import { checkClaims } from '../swarm/manager/control/https-labels.ts';
import { applyLabels } from '../swarm/manager/control/labels.ts';
import { checkFileName, checkName } from '../swarm/manager/control/names.ts';
import { checkNetworkSettings } from '../swarm/manager/control/networks.ts';
import { checkPayloadSpec } from '../swarm/manager/control/payloads.ts';
import { checkServiceSpec } from '../swarm/manager/control/service-spec.ts';
import { checkHostNetwork, checkPorts } from '../swarm/manager/control/services.ts';
import { endpointSpec } from './convert/endpoint.ts';
import { networkCreateToSpec } from './convert/network.ts';
import { networkCreateBody, withIpv6 } from './convert/node-network.ts';
import { configSpec, secretSpec } from './convert/secret.ts';
import { serviceSpec } from './convert/service.ts';
import { decodeBody } from './schema.ts';

/**
 * @param existing all services of the swarm.
 * @param problemsOf needs the runtime, which a client lacks.
 * @returns the first refusal of each object.
 */
export function stackErrors(
  { Networks, Services, Replaced }: api.StackObjects,
  existing: readonly Service[],
  problemsOf: (spec: ServiceSpec, stored: ServiceSpec | undefined) => string[] = () => [],
): string[] {
  const ofNetworks = Object.entries(Networks).flatMap(([key, request]) =>
    refusalOf(`network ${key}`, () => {
      const spec = networkCreateToSpec(withIpv6(decodeBody(networkCreateBody, request, 'NetworkCreateRequest')));
      checkName(spec.annotations);
      checkNetworkSettings(spec);
    }),
  );
  const ids = new Set(Replaced);
  const replaced = existing.filter(({ id }) => ids.has(id));
  const holders = existing.filter(({ id }) => !ids.has(id));
  const ofServices = Object.entries(Services).flatMap(([key, request]) =>
    refusalOf(`service ${key}`, () => {
      const spec = serviceSpec.decode(request, 'ServiceSpec');
      checkServiceSpec(spec);
      // A manager accepts some mistakes in a service that has them already.
      const stored = replaced.find((each) => each.spec?.annotations?.name === spec.annotations?.name)?.spec;
      applyLabels(spec, stored);
      const [problem] = problemsOf(spec, stored);
      if (problem !== undefined) throw new SkeinError('InvalidArgument', problem);
      checkHostNetwork(spec, new Set(spec.task?.networks.map(({ target }) => target)));
      const service = create(ServiceSchema, { id: key, spec });
      checkClaims(service, holders);
      checkPorts(service, holders);
      holders.push(service);
    }),
  );
  return [...ofNetworks, ...ofServices];
}

/** Of other services, only the ports matter. Those of a dockerd may have specs that Skein cannot read. */
export function fromListed({ ID, Spec }: api.Service, isWritten: boolean): Service {
  const spec = isWritten
    ? serviceSpec.decode(Spec ?? {}, 'ServiceSpec')
    : {
        annotations: { name: Spec?.Name ?? '' },
        endpoint: endpointSpec.decode(Spec?.EndpointSpec ?? {}, 'EndpointSpec'),
      };
  return create(ServiceSchema, { id: ID ?? '', spec });
}

/** @param spec undefined checks only the name. */
export function fileErrors(kind: 'secret' | 'config', key: string, name: string, spec?: api.DataSpec): string[] {
  return refusalOf(`${kind} ${key}`, () => {
    checkFileName(create(AnnotationsSchema, { name }));
    if (spec === undefined) return;
    checkPayloadSpec(
      kind,
      kind === 'secret' ? secretSpec.decode(spec, 'SecretSpec') : configSpec.decode(spec, 'ConfigSpec'),
    );
  });
}

function refusalOf(what: string, check: () => void): string[] {
  try {
    check();
    return [];
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error;
    return [`${what}: ${error.message.replace(/^rpc error: .*? desc = /, '')}`];
  }
}
