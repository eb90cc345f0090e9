/** The messages about images between nodes. docs/internals/protocols.md describes their order. */
import * as z from 'zod';

/** Asks a manager what a name means there. */
export const factsQuestion = 'image-facts';
/** Asks a manager whether a service needs an image, now or for a rollback. The request is `neededShape`. */
export const neededQuestion = 'image-needed';
/** Gets an image from a manager. The request is the image ID. */
export const imageChannel = 'image';
/** Asks the leader from which node to get a registry's image. The request is `sourceShape`, the answer a node ID or null. */
export const sourceQuestion = 'image-source';
/** Asks the leader whether a node may get an image. The request is `accessShape`. */
export const accessQuestion = 'image-access';
/** Gets a registry's image from a node. The request is `pulledShape`. */
export const pulledChannel = 'pulled-image';

/** Time for a node to take the next piece of a blob, or to ask for the next blob. */
export const stallMs = 120_000;
/** Nodes that a pull tries before the registry. */
export const maximumSources = 3;

export const frames = {
  /** From the manager: `offerShape`. */
  offer: 1,
  /** From the node: the digest of a blob. */
  want: 2,
  /** From the source: the next bytes of that blob. */
  data: 3,
  /** From the node: the digest of a blob that the source may still be pulling. */
  wait: 4,
  /** From the source: `stateShape`, until it has a `size`. */
  state: 5,
} as const;

export const digestShape = z.string().regex(/^sha256:[0-9a-f]{64}$/);
const bytes = z.number().int().nonnegative();
const blob = z.object({ digest: digestShape, size: bytes });
export const offerShape = z.object({ config: blob, layers: z.array(blob).max(1024) });

export const pulledShape = z.object({
  name: z.string().regex(/^[^@]{1,512}@sha256:[0-9a-f]{64}$/),
  login: z.string().max(64),
});
export const stateShape = z.union([z.object({ size: bytes.nullable() }), z.object({ moved: bytes, current: bytes })]);
export const sourceShape = z.object({ image: pulledShape, failed: z.array(z.string()).max(maximumSources) });
const wantedShape = z.union([z.object({ id: digestShape }), pulledShape]);
/** An image on a manager, or one of a registry. */
export type WantedImage = z.infer<typeof wantedShape>;
export const accessShape = z.object({ nodeId: z.string(), image: wantedShape });

export const neededShape = z.object({ id: digestShape, names: z.array(z.string()) });

export const factsShape = z
  .object({
    id: digestShape,
    content: digestShape,
    platform: z.string().max(256),
    taggedMs: z.number(),
    isLocal: z.boolean(),
  })
  .nullable();
