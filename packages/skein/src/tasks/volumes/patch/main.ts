/**
 * The process at each end of a patch, so that neither hashing nor a disk that hangs holds up the daemon. The build makes it
 * `dist/volume-patch.js`. Its arguments are `source` or `target`, and the directory. Descriptor 3 leads to the other end.
 * The target reads the names as JSON, and prints lines of JSON: its progress, and at last the files that it has patched.
 */
import { Socket } from 'node:net';
import { json } from 'node:stream/consumers';
import { errorText } from '../../../base/errors.ts';
import { Channel } from '../../../swarm/rpc/channel.ts';
import { sendPatches } from './source.ts';
import { receivePatches } from './target.ts';

const progressMs = 200;

async function receive(channel: Channel, root: string): Promise<void> {
  const progress = { compared: 0, received: 0 };
  const print = (patched?: string[]): void => console.log(JSON.stringify({ ...progress, patched }));
  const timer = setInterval(print, progressMs);
  try {
    print(await receivePatches(channel, root, (await json(process.stdin)) as string[], progress));
  } catch (error) {
    console.error(errorText(error));
    process.exitCode = 1;
  } finally {
    clearInterval(timer);
    channel[Symbol.dispose]();
  }
}

const [role, root = ''] = process.argv.slice(2);
const channel = new Channel(new Socket({ fd: 3 }));
if (role === 'source') await channel.serve(() => sendPatches(channel, root));
else await receive(channel, root);
