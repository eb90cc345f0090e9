/** Run as `node writer.ts FILE ADDRESS...`. Appends numbers to a list in Redis, and each one that is acknowledged to the file. */
import { appendFileSync } from 'node:fs';
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';

const [file = '', ...addresses] = process.argv.slice(2);

for (let [number, turn] = [0, 0]; ; await sleep(100)) {
  const socket = connect(6379, addresses[turn++ % addresses.length] ?? '');
  const send = (): void => void socket.write(`RPUSH log ${++number}\r\n`);
  // After any failure, it is unknown whether the number was stored. `close` follows.
  socket.setTimeout(1_500, () => socket.destroy()).on('error', () => undefined);
  socket.on('connect', send).on('data', (answer) => {
    if (!String(answer).startsWith(':')) return void socket.destroy();
    appendFileSync(file, `${number}\n`);
    setTimeout(() => socket.writable && send(), 100);
  });
  await new Promise((resolve) => socket.once('close', resolve));
}
