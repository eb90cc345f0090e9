/** Warns about a volume whose driver options differ from those in a spec. */
import type { ServiceSpec } from '../../../base/swarmkit/gen/specs_pb.js';
import { Mount_Type } from '../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction } from '../../store/index.ts';
import { nodeName } from './claims.ts';
import type { Inventories } from './copies.ts';
import { mountsOf } from './data.ts';

/** A volume keeps the options that it was created with. Their values may be passwords. */
export function optionWarnings(tx: ReadTransaction, spec: ServiceSpec, inventories: Inventories): string[] {
  // A spec without labels and driver only names a volume that was made elsewhere.
  const declared = mountsOf(spec.task).filter(
    ({ type, volumeOptions: options }) =>
      type === Mount_Type.VOLUME && (options?.driverConfig || Object.keys(options?.labels ?? {}).length > 0),
  );
  return declared.flatMap(({ source, volumeOptions }) => {
    const wanted = volumeOptions?.driverConfig?.options ?? {};
    return [...inventories].flatMap(([nodeId, { volumes }]) => {
      const options = volumes.find(({ name }) => name === source)?.options;
      const keys = Object.keys({ ...wanted, ...options }).filter((key) => wanted[key] !== options?.[key]);
      const node = nodeName(tx, nodeId);
      return options && keys.length > 0
        ? `WARNING: volume ${source} on ${node} keeps its old driver options (${keys.sort().join(', ')}): give it a new name, or stop its services and run "skein volume rm --node ${node} ${source}"`
        : [];
    });
  });
}
