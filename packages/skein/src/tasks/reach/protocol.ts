/** The channels for connections and captures. docs/internals/protocols.md describes the order of their frames. */
import * as z from 'zod';

export const connectChannel = 'connect';
export const captureChannel = 'capture';

export const frames = {
  /** From the node: the capture or the connection is open. A connection goes on as `relay.ts` says. */
  opened: 1,
  /** From the node: whole packet blocks of pcapng. */
  data: 2,
  /** From the manager: the capture is to stop. */
  end: 3,
  /** From the node: `dropsShape`. */
  drops: 4,
  /** From the node, last. The manager then closes the channel, because it may need long to read what came before. */
  done: 5,
} as const;

/** The most that `PacketSocket` keeps of a frame. */
export const maximumSnapshot = 65_792;
/** The kernel takes 4,096, and the node adds some. */
export const maximumInstructions = 4_000;

export const connectShape = z.object({ taskId: z.string(), port: z.number().int().min(1).max(65_535) });

const byte = z.uint32().max(255);
export const filterShape = z
  .array(z.object({ code: z.uint32().max(65_535), jumpTrue: byte, jumpFalse: byte, value: z.uint32() }))
  .min(1)
  .max(maximumInstructions);
export type Filter = z.infer<typeof filterShape>;

export const captureShape = z.object({
  taskId: z.string(),
  filter: filterShape,
  snapshot: z.number().int().min(1).max(maximumSnapshot),
});

/** All drops since the capture began. */
export const dropsShape = z.object({ dropped: z.number().int().nonnegative() });
