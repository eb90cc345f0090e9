/** Docker's Secret and Config ↔ swarmkit's. A secret's data is accepted but never sent. */
import { ConfigSchema, SecretSchema } from '../../base/swarmkit/gen/objects_pb.js';
import { ConfigSpecSchema, SecretSpecSchema } from '../../base/swarmkit/gen/specs_pb.js';
import { always, field, optional, struct, table, writeOnly } from './codec.ts';
import { annotations, driver, meta } from './common.ts';
import { bytes, text } from './values.ts';

export const secretSpec = table(SecretSpecSchema, [
  annotations,
  writeOnly(field('Data', 'data', bytes)),
  optional('Driver', 'driver', driver),
  optional('Templating', 'templating', driver),
]);

export const secret = table(SecretSchema, [always('ID', 'id', text), meta, struct('Spec', 'spec', secretSpec)]);

export const configSpec = table(ConfigSpecSchema, [
  annotations,
  field('Data', 'data', bytes),
  optional('Templating', 'templating', driver),
]);

export const config = table(ConfigSchema, [always('ID', 'id', text), meta, struct('Spec', 'spec', configSpec)]);
