/** A service's endpoint: resolution mode, published ports, virtual IPs. */

import { type Endpoint, Endpoint_VirtualIPSchema, EndpointSchema } from '../../base/swarmkit/gen/objects_pb.js';
import {
  type EndpointSpec,
  EndpointSpecSchema,
  EndpointSpec_ResolutionMode as ResolutionMode,
} from '../../base/swarmkit/gen/specs_pb.js';
import {
  PortConfigSchema,
  PortConfig_Protocol as Protocol,
  PortConfig_PublishMode as PublishMode,
} from '../../base/swarmkit/gen/types_pb.js';
import { allPorts } from '../../swarm/spec/index.ts';
import { invalid } from '../errors.ts';
import { type Field, field, type JsonOf, type Member, optional, readOnly, struct, table } from './codec.ts';
import { enumeration, list, text, uint32, type Value } from './values.ts';

/** The highest port number. dockerd accepts larger ones, but the port never works. */
const highestPort = 65_535;

function port(name: string): Value<number> {
  return {
    ...uint32,
    decode: (json, path) => {
      const number = uint32.decode(json, path);
      if (number > highestPort) {
        throw invalid(`invalid ${name} port ${number}: valid ports are 0 to ${highestPort}`);
      }
      return number;
    },
  };
}

export const portConfig = table(PortConfigSchema, [
  field('Name', 'name', text),
  field('Protocol', 'protocol', enumeration(Protocol, 'protocol')),
  field('TargetPort', 'targetPort', port('target')),
  field('PublishedPort', 'publishedPort', port('published')),
  field('PublishMode', 'publishMode', enumeration(PublishMode, 'publish mode')),
]);

const plainPorts = field('Ports', 'ports', list(portConfig));
/** Docker's API has one list. The service's labels show the scopes, and the manager derives them again from there. */
const ports: Field<Pick<EndpointSpec, 'ports' | 'scopedPorts'>, Member<'Ports', JsonOf<typeof portConfig>[]>> = {
  encode: (message, json) => plainPorts.encode({ ports: allPorts(message) }, json),
  decode: plainPorts.decode,
};

export const endpointSpec = table(EndpointSpecSchema, [
  field('Mode', 'mode', enumeration(ResolutionMode, 'resolution mode')),
  ports,
]);

const virtualIp = table(Endpoint_VirtualIPSchema, [field('NetworkID', 'networkId', text), field('Addr', 'addr', text)]);

const plainIps = list(virtualIp);
/** Traefik takes the last virtual IP of a network, and many servers listen on IPv4 only. So IPv6 comes first. */
const virtualIps: typeof plainIps = {
  ...plainIps,
  encode: (all) => plainIps.encode(all.toSorted((a, b) => Number(b.addr.includes(':')) - Number(a.addr.includes(':')))),
};

/** Docker prints an endpoint without a spec as `"Spec": {}`. */
const optionalSpec = {
  ...readOnly('Spec', ({ spec }: Endpoint) => (spec === undefined ? {} : endpointSpec.encode(spec))),
  decode: optional('Spec', 'spec', endpointSpec).decode,
};

export const endpoint = struct(
  'Endpoint',
  'endpoint',
  table(EndpointSchema, [optionalSpec, ports, field('VirtualIPs', 'virtualIps', virtualIps)]),
);
