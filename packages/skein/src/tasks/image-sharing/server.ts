/** A manager's side: tells other managers about its images, and gives an image to a node that has a task or an order for it. */
import * as z from 'zod';
import { SkeinError } from '../../base/index.ts';
import type { ImageExchange } from '../../runtime/container/index.ts';
import type { Channel } from '../../swarm/rpc/index.ts';
import { answerAccess, requireEntitlement } from './entitlements.ts';
import { digestShape, factsQuestion, frames, imageChannel, stallMs } from './protocol.ts';
import { type PulledServerOptions, servePulled } from './pulled-server.ts';
import { answerSources } from './sources.ts';

/** Transfers at once. Further nodes are told to come back. A node's broken transfer may still count. */
export const maximumTransfers = { all: 16, perNode: 2 } as const;

export interface ImageServerOptions extends PulledServerOptions {
  readonly images: ImageExchange;
}

/** Answers all questions and channels with which other nodes get images. */
export function serveImages(options: ImageServerOptions): void {
  const { queries, images } = options;
  answerAccess(options);
  answerSources(options);
  servePulled(options);
  queries.answer(factsQuestion, async (request, caller) => {
    if (!caller.manager) throw new SkeinError('PermissionDenied', 'only managers may ask about images');
    const facts = await images.describe(z.string().parse(request));
    return facts ? { ...facts } : null;
  });

  /** Channel → the ID of its node. BOUNDED by `maximumTransfers`. */
  const transfers = new Map<Channel, string>();
  queries.serve(imageChannel, async (request, { nodeId }, channel) => {
    const id = digestShape.parse(request);
    await requireEntitlement(options, nodeId, { id }, channel.closed);
    if ((await images.describe(id)) === undefined) throw new SkeinError('NotFound', `No such image: ${id}`);
    const own = [...transfers.values()].filter((each) => each === nodeId).length;
    if (transfers.size >= maximumTransfers.all || own >= maximumTransfers.perNode)
      throw new SkeinError('ResourceExhausted', 'the manager is busy with other transfers');
    transfers.set(channel, nodeId);
    try {
      await sendImage(images, id, channel);
    } finally {
      transfers.delete(channel);
    }
  });
}

/** Sends the blobs that the node asks for, until it hangs up. */
async function sendImage(images: ImageExchange, id: string, channel: Channel): Promise<void> {
  const { config, layers, read } = await images.offer(id, channel.closed);
  const stalled = setTimeout(() => channel.close(new SkeinError('DeadlineExceeded', 'the transfer stalled')), stallMs);
  try {
    await channel.sendJson(frames.offer, { config, layers });
    const unsent = [config, ...layers];
    for (;;) {
      const digest = (await channel.expect(frames.want)).toString();
      const position = unsent.findIndex((blob) => blob.digest === digest);
      const [blob] = position < 0 ? [] : unsent.splice(position, 1);
      if (blob === undefined)
        throw new SkeinError('PermissionDenied', `the blob is not part of the image ${id}, or was sent already`);
      for await (const chunk of read(blob)) {
        await channel.send(frames.data, chunk);
        stalled.refresh();
      }
    }
  } finally {
    clearTimeout(stalled);
  }
}
