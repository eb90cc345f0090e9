/** Members that several objects share: version and times, name and labels, drivers, platforms, resources. */

import { create } from '@bufbuild/protobuf';
import type * as api from '../../base/engine-api/index.ts';
import type { Meta } from '../../base/swarmkit/gen/objects_pb.js';
import { MetaSchema } from '../../base/swarmkit/gen/objects_pb.js';
import {
  AnnotationsSchema,
  DiscreteGenericResourceSchema,
  DriverSchema,
  type GenericResource,
  GenericResourceSchema,
  NamedGenericResourceSchema,
  PlatformSchema,
  ResourcesSchema,
  VersionSchema,
} from '../../base/swarmkit/gen/types_pb.js';
import { isObject, member, typeError } from '../json.ts';
import { always, field, inline, readOnly, struct, table } from './codec.ts';
import { formatTime, int64, list, map, text, uint64, type Value } from './values.ts';

export const version = table(VersionSchema, [field('Index', 'index', uint64)]);

/** Version, CreatedAt and UpdatedAt: present in answers, ignored in requests. */
export const meta = inline('meta', MetaSchema, [
  struct('Version', 'version', version),
  readOnly('CreatedAt', ({ createdAt }: Meta) => formatTime(createdAt)),
  readOnly('UpdatedAt', ({ updatedAt }: Meta) => formatTime(updatedAt)),
]);

/** Name and Labels of a spec. */
export const annotations = inline('annotations', AnnotationsSchema, [
  field('Name', 'name', text),
  always('Labels', 'labels', map),
]);

export const driver = table(DriverSchema, [field('Name', 'name', text), field('Options', 'options', map)]);

export const platform = table(PlatformSchema, [field('Architecture', 'architecture', text), field('OS', 'os', text)]);

const named = table(NamedGenericResourceSchema, [field('Kind', 'kind', text), field('Value', 'value', text)]);
const discrete = table(DiscreteGenericResourceSchema, [field('Kind', 'kind', text), field('Value', 'value', int64)]);

/** Docker's GenericResource: either NamedResourceSpec or DiscreteResourceSpec. */
export const genericResource: Value<GenericResource, api.GenericResource> = {
  encode: ({ resource }) => {
    if (resource.case === 'namedResourceSpec') return { NamedResourceSpec: named.encode(resource.value) };
    if (resource.case === 'discreteResourceSpec') return { DiscreteResourceSpec: discrete.encode(resource.value) };
    return {};
  },
  decode: (json, path) => {
    if (!isObject(json)) throw typeError(json, path, 'swarm.GenericResource');
    const message = create(GenericResourceSchema);
    const discreteSpec = member(json, 'DiscreteResourceSpec');
    const namedSpec = member(json, 'NamedResourceSpec');
    if (discreteSpec !== undefined) {
      const value = discrete.decode(discreteSpec, `${path}.DiscreteResourceSpec`);
      message.resource = { case: 'discreteResourceSpec', value };
    } else if (namedSpec !== undefined) {
      message.resource = { case: 'namedResourceSpec', value: named.decode(namedSpec, `${path}.NamedResourceSpec`) };
    }
    return message;
  },
  isZero: () => false,
};

export const resources = table(ResourcesSchema, [
  field('NanoCPUs', 'nanoCpus', int64),
  field('MemoryBytes', 'memoryBytes', int64),
  field('GenericResources', 'generic', list(genericResource)),
]);
