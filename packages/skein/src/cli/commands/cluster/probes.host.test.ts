/** The real prober, with all hosts in one network namespace. Each has ports of its own. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { test } from 'node:test';
import { type Prober, sendProbes } from './probes.ts';

test('a probe counts only if the right host receives it', async () => {
  const listen = `require('net').createServer().listen(9, () => console.log('ready'))`;
  const script = 'ip link set lo up && exec "$0" -e "$1"';
  using holder = spawn('unshare', ['--net', 'sh', '-c', script, process.execPath, listen]);
  await once(holder.stdout, 'data');
  const server: Prober['server'] = {
    start(command) {
      const child = spawn('nsenter', ['--net', '--target', String(holder.pid), command]);
      let said = '';
      child.stdout.setEncoding('utf8').on('data', (text: string) => {
        said += text;
      });
      return { input: child.stdin, output: child.stdout, ended: once(child, 'close').then(() => said) };
    },
  };
  const hosts = [
    { name: 'a', server, listensOn: ['1/tcp', '1/udp', '9/tcp'] },
    { name: 'b', server, listensOn: ['2/tcp', '2/udp'] },
    { name: 'member', server, listensOn: [] },
  ];
  const probesOf = (...lines: string[]) =>
    lines
      .map((line) => line.split(' '))
      .map(([from = '', to = '', port = '']) => ({ from, to, port, address: '127.0.0.1' }));
  const good = probesOf('a b 2/tcp', 'a b 2/udp', 'member a 1/udp', 'b member 9/tcp');
  const bad = probesOf('a b 3/tcp', 'a b 3/udp', 'a b 1/tcp', 'b a 9/tcp', 'b member 3/tcp');
  const { arrived, busy } = await sendProbes(hosts, [...bad, ...good]);
  assert.deepEqual([...arrived], good);
  assert.deepEqual(busy, [{ host: 'a', port: '9/tcp' }]);
});
