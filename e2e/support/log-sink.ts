/**
 * Runs on a lab host, and appends all bytes that reach its sockets to files. Usage: `node log-sink.ts DIRECTORY NAME=ADDRESS…`.
 * TLS uses `key.pem` and `cert.pem` of the parent directory. Writes the file `ready` when it listens.
 */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { createServer as createTlsServer } from 'node:tls';

const [directory = '', ...sinks] = process.argv.slice(2);
const pem = (name: string): Buffer => readFileSync(join(directory, '..', `${name}.pem`));

for (const sink of sinks) {
  const [name = '', address = ''] = sink.split('=');
  const { protocol, port, pathname } = new URL(address);
  const file = join(directory, name);
  const keep = (data: Buffer): void => appendFileSync(file, data);
  const serve = (socket: Socket): Socket => socket.on('data', keep).on('error', () => socket.destroy());
  writeFileSync(file, '');
  if (protocol === 'udp:') await once(createSocket('udp4', keep).bind(Number(port), '127.0.0.1'), 'listening');
  else if (protocol === 'unix:') await once(createServer(serve).listen(pathname), 'listening');
  else {
    const server =
      protocol === 'tcp:' ? createServer(serve) : createTlsServer({ key: pem('key'), cert: pem('cert') }, serve);
    await once(server.listen(Number(port), '127.0.0.1'), 'listening');
  }
}
writeFileSync(join(directory, 'ready'), '');
