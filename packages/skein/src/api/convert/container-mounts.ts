/** The mounts in a request to create a container. */
import * as z from 'zod';
import type { MountSpec } from '../../runtime/container/types.ts';
import { invalid } from '../errors.ts';
import { goBool, goInt, goMap, goString, goStruct } from '../schema.ts';

const integer = goInt.default(0);

/** As Go's omitempty: an option that is not set stays out of `docker inspect`. */
function options<S extends z.ZodRawShape>(shape: S) {
  return goStruct(shape)
    .transform((value) => withoutZeros(value))
    .nullish();
}

function withoutZeros<T extends object>(value: T): Partial<T> {
  const isZero = (each: unknown): boolean => !each || (typeof each === 'object' && Object.keys(each).length === 0);
  return Object.fromEntries(Object.entries(value).filter(([, each]) => !isZero(each))) as Partial<T>;
}

export const mount = goStruct({
  Type: goString,
  Source: goString,
  Target: goString,
  ReadOnly: goBool,
  Consistency: goString,
  BindOptions: options({
    Propagation: goString,
    NonRecursive: goBool,
    CreateMountpoint: goBool,
    ReadOnlyNonRecursive: goBool,
    ReadOnlyForceRecursive: goBool,
  }),
  VolumeOptions: options({
    NoCopy: goBool,
    Labels: goMap,
    DriverConfig: options({ Name: goString, Options: goMap }),
    Subpath: goString,
  }),
  TmpfsOptions: options({
    SizeBytes: integer,
    Mode: integer,
    Options: z.array(z.array(z.string())).nullish(),
  }),
  ImageOptions: options({ Subpath: goString }),
});

/** @returns a mount of `--mount` without its unset fields. @throws SkeinError InvalidArgument for an unsupported type. */
export function mountSpec({ Type, Target, ...rest }: z.infer<typeof mount>): MountSpec {
  if (Type !== 'bind' && Type !== 'image' && Type !== 'tmpfs' && Type !== 'volume')
    throw invalid(`invalid mount config for type "${Type}": mount type unknown`);
  return { Type, Target, ...(withoutZeros(rest) as Partial<MountSpec>) };
}
