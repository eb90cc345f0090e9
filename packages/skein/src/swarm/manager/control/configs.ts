import { clone, create } from '@bufbuild/protobuf';
import { newObjectId, RpcError, rpcInvalid } from '../../../base/index.ts';
import { maxConfigBytes } from '../../../base/input/limited.ts';
import { ConfigSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import { type ConfigSpec, ConfigSpecSchema } from '../../../base/swarmkit/gen/specs_pb.js';
import { find, get, startFrom } from './lookup.ts';
import { checkFileName } from './names.ts';
import type { ControlOptions } from './options.ts';
import { checkTemplate, refuseUsed, relabel } from './payloads.ts';
import type { Control } from './types.ts';

type ConfigControl = Pick<Control, 'createConfig' | 'findConfig' | 'updateConfig' | 'removeConfig'>;

export function configControl({ store }: ControlOptions): ConfigControl {
  return {
    createConfig: (spec) =>
      store.update((tx) => {
        const name = checkConfigSpec(spec);
        if (tx.findByName('config', name)) throw new RpcError('AlreadyExists', `config ${name} already exists`);
        const config = create(ConfigSchema, { id: newObjectId(), spec: clone(ConfigSpecSchema, spec) });
        tx.create('config', config);
        return config;
      }),
    findConfig: (reference) => store.view((tx) => find(tx, 'config', reference)),
    updateConfig: (id, version, spec) =>
      store.update((tx) => {
        const config = clone(ConfigSchema, get(tx, 'config', id));
        relabel(config, spec);
        startFrom(config, version);
        tx.update('config', config);
        return config;
      }),
    removeConfig: (id) =>
      store.update((tx) => {
        refuseUsed(tx, 'config', id);
        tx.delete('config', id);
      }),
  };
}

/** @returns the name. */
export function checkConfigSpec(spec: ConfigSpec): string {
  const name = checkFileName(spec.annotations);
  if (spec.data.length === 0 || spec.data.length >= maxConfigBytes)
    throw rpcInvalid(`config data must be larger than 0 and less than ${maxConfigBytes} bytes`);
  checkTemplate('config', name, spec);
  return name;
}
