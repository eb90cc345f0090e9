/** Warns about a volume whose driver options differ from those in a spec. */
import type { ServiceSpec } from '../../../base/swarmkit/gen/specs_pb.js';
import { Mount_Type } from '../../../base/swarmkit/gen/types_pb.js';
import type { NodeVolume } from '../../rpc/index.ts';
import type { ReadTransaction } from '../../store/index.ts';
import { nodeName } from '../volumes/claims.ts';
import type { Inventories } from '../volumes/copies.ts';
import { mountsOf } from '../volumes/data.ts';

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
      const copy = volumes.find(({ name }) => name === source);
      const keys = Object.keys({ ...wanted, ...copy?.options }).filter((key) => wanted[key] !== copy?.options[key]);
      const node = nodeName(tx, nodeId);
      return copy && keys.length > 0
        ? `WARNING: volume ${source} on ${node} keeps its old driver options (${keys.sort().join(', ')}). To change them, stop its services, ${remedyFor(copy, wanted, node)}`
        : [];
    });
  });
}

/** Removing a volume loses nothing only if its files are not on the node, and the new options lead to the same ones. */
function remedyFor({ name, kind, options, plugin }: NodeVolume, wanted: NodeVolume['options'], node: string): string {
  const serverOf = ({ o = '' }: NodeVolume['options']) => /(?:^|,)addr=([^,]*)/.exec(o)?.[1];
  const isSamePlace =
    options.device !== undefined && options.device === wanted.device && serverOf(options) === serverOf(wanted);
  if (kind === 'free' && !plugin && isSamePlace) return `and run "skein volume rm --node ${node} ${name}"`;
  return `create a volume NEW with the new options on ${node}, copy the data there with "docker run --rm -v ${name}:/old -v NEW:/new busybox cp -a /old/. /new", and mount NEW instead`;
}
