/** Takes the place of a container's DNS server. The product's handler answers. */
import { partOf } from '../../../packages/skein/src/base/testing.ts';
import type { Query } from '../../../packages/skein/src/net/discovery/message.ts';
import type { DnsServerOptions } from '../../../packages/skein/src/net/discovery/server.ts';
import { as, currentProcess } from '../platform/process.ts';
import { inert, type Namespace, ownKernel } from './kernel.ts';

export const DnsServer = {
  async listen(namespace: Namespace, _ports: unknown, { handler }: DnsServerOptions): Promise<Disposable> {
    const process = currentProcess();
    ownKernel();
    const close = (): void => {
      if (process.resources.delete(close)) namespace.resolve = undefined;
    };
    process.resources.add(close);
    namespace.resolve = (name) => {
      const query = partOf<Query>({ question: { name, type: 1, class: 1 } });
      const outcome = as(process, () => handler(query, new Uint8Array(), 'udp'));
      // An unknown name goes to the host's servers, and there are none.
      if (outcome instanceof Promise || outcome.type !== 'reply') return [];
      return outcome.reply.answers.flatMap((answer) => (answer.type === 'A' ? answer.address : []));
    };
    return inert({ ports: { udp: 53, tcp: 53 }, [Symbol.dispose]: close });
  },
};

export async function redirectQueries(_namespace: Namespace, listen: () => Promise<unknown>): Promise<Disposable> {
  await listen();
  return inert();
}
