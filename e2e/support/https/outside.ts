/**
 * The services of the internet besides Pebble, as a program: `node outside.ts DIRECTORY`. Files in that directory control it.
 *
 * - A DNS server gives each name in `names.json` its addresses in a random order. Pebble takes the first.
 * - A gate on port 14000 passes requests on to Pebble. While `hold` has a pattern, it keeps the answer to the next request
 *   whose path and body match, and renames that file to `held`.
 */
import { createSocket } from 'node:dgram';
import { existsSync, readFileSync, renameSync } from 'node:fs';
import { createServer, request } from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { AUTHORITATIVE_ANSWER, decode, encode, RECURSION_AVAILABLE } from 'dns-packet';

const [directory = ''] = process.argv.slice(2);
const at = (name: string): string => join(directory, name);
const noSuchName = 3;

const dns = createSocket('udp4').bind(53);
dns.on('message', (data, { address, port }) => {
  const { id, questions = [] } = decode(data);
  const { name = '', type } = questions[0] ?? {};
  const known: string[] | undefined = JSON.parse(readFileSync(at('names.json'), 'utf8'))[name.toLowerCase()];
  const first = Math.floor(Math.random() * (known?.length ?? 0));
  const addresses = known && type === 'A' ? [...known.slice(first), ...known.slice(0, first)] : [];
  const answers = addresses.map((each) => ({ type: 'A' as const, name, ttl: 0, data: each }));
  const flags = AUTHORITATIVE_ANSWER | RECURSION_AVAILABLE | (known ? 0 : noSuchName);
  dns.send(encode({ type: 'response', id: id ?? 0, flags, questions, answers }), port, address);
});

const keys = { key: readFileSync(at('server.key')), cert: readFileSync(at('server.crt')) };
createServer(keys, async (incoming, outgoing) => {
  const { method, url: path = '', headers } = incoming;
  const body = await text(incoming).catch(() => '');
  const options = { port: 14001, host: '127.0.0.1', method, path, headers, rejectUnauthorized: false };
  const passed = request(options, (answer) => {
    if (existsSync(at('hold')) && new RegExp(readFileSync(at('hold'), 'utf8')).test(`${path} ${body}`))
      return renameSync(at('hold'), at('held'));
    answer.pipe(outgoing.writeHead(answer.statusCode ?? 502, answer.headers));
  });
  passed.on('error', () => outgoing.destroy()).end(body);
}).listen(14000);
