/** The helper process: runs one `PathCall` for the daemon. The build makes it `dist/path-helper.js`. */
import type { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { accountsCall } from '../files/accounts.ts';
import { copyCalls } from '../files/copy-calls.ts';
import { attachMountsCall } from '../files/tree-mounts.ts';
import { emptySubpathCall, mountSubpathCall } from '../mounts/subpath.ts';
import { sizeCall } from '../mounts/volume-size.ts';
import { devicesCall } from '../oci/devices.ts';
import type { Streams } from './call.ts';
import { fileCalls } from './files.ts';
import { failureReply, type Reply, type Request } from './protocol.ts';

const calls = [
  ...Object.values(fileCalls),
  ...Object.values(copyCalls),
  ...[accountsCall, attachMountsCall, devicesCall, emptySubpathCall, mountSubpathCall, sizeCall],
];

const streams: Streams = {
  input: process.stdin,
  output: (data: Readable) => pipeline(data, process.stdout, { end: false }),
  signal: new AbortController().signal,
};

async function answer({ name, args }: Request): Promise<Reply> {
  const call = calls.find((each) => each.name === name);
  if (call === undefined) throw new Error(`unknown file call "${name}": restart the daemon after an upgrade`);
  return { value: await Reflect.apply(call.action, streams, args) };
}

/** Also ends `tar`. An exit would wait for threads that hang. */
const end = (): void => void process.kill(0, 'SIGKILL');

process.once('disconnect', end).once('message', (request) => {
  void answer(request as Request)
    .catch(failureReply)
    .then((reply) => process.stdout.write('', () => process.send?.(reply, end)));
});
