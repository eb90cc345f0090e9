/** A source's side of shared pulls: sends each blob of a registry's image as soon as this node has it. */
import { Limit, SkeinError, unlessAborted } from '../../base/index.ts';
import type { BlobSource, ImageExchange } from '../../runtime/container/index.ts';
import type { Channel, NodeChannels } from '../../swarm/rpc/index.ts';
import type { LeaderOptions } from './ask-leader.ts';
import { requireEntitlement } from './entitlements.ts';
import { digestShape, frames, pulledChannel, pulledShape, stallMs } from './protocol.ts';

const maximumTransfers = 48;

export interface PulledServerOptions extends LeaderOptions {
  readonly queries: LeaderOptions['queries'] & Pick<NodeChannels, 'serve'>;
  readonly images: Pick<ImageExchange, 'offerPulled'>;
}

export function servePulled(options: PulledServerOptions): void {
  const transfers = new Limit('this node', maximumTransfers, 'transfers of pulled images');
  options.queries.serve(pulledChannel, async (request, { nodeId }, channel) => {
    const image = pulledShape.parse(request);
    using _transfer = transfers.take();
    await requireEntitlement(options, nodeId, image, channel.closed);
    await sendBlobs(await options.images.offerPulled(image, channel.closed), channel);
  });
}

/** Answers the node until it hangs up. */
async function sendBlobs(source: BlobSource, channel: Channel): Promise<never> {
  using stalled = setTimeout(() => channel.close(new SkeinError('DeadlineExceeded', 'the transfer stalled')), stallMs);
  const send = async (kind: number, payload: Uint8Array): Promise<void> => {
    await channel.send(kind, payload);
    stalled.refresh();
  };
  const sendState = (state: object) => send(frames.state, Buffer.from(JSON.stringify(state)));
  for (;;) {
    const { kind, payload } = await channel.receive();
    const digest = digestShape.parse(payload.toString());
    const arrival = source.wait(digest, (progress) => {
      if (kind === frames.wait) sendState(progress).catch((error: unknown) => channel.close(error));
    });
    const size = await unlessAborted(arrival, channel.closed);
    if (kind === frames.wait) await sendState({ size: size ?? null });
    else if (size === undefined) throw new SkeinError('NotFound', `this node has removed ${digest}`);
    else for await (const chunk of source.read({ digest, size })) await send(frames.data, chunk);
  }
}
