import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CommandError } from '../base/command-error.ts';
import { advised } from './advice.ts';
import type { Client } from './client/client.ts';

const services = ['blog_web', 'shop_web', 'shop_db'].map((Name) => ({ Spec: { Name } }));
const client = { host: { kind: 'unix' }, list: async () => services } as unknown as Client;

test("an error about a service's name gets the right command, and keeps its words and its exit code", async () => {
  const cases = [
    [
      'container logs shop_web',
      'No such container: shop_web',
      'shop_web is a service. Use: skein service logs shop_web',
    ],
    ['container exec db ls web', 'No such container: db', 'shop_db is a service. Use: skein service exec shop_db'],
    [
      'container restart db',
      'No such container: db',
      'shop_db is a service. Use: skein service update --force shop_db',
    ],
    ['service logs web', 'no such task or service: web', 'Did you mean blog_web or shop_web?'],
    ['service scale db=2', 'db: service db not found', 'Did you mean shop_db?'],
    ['service exec db.1 ls', 'service db not found', 'Did you mean shop_db?'],
    ['service logs other', 'no such task or service: other'],
    ['service update db', 'invalid mount of db'],
    ['container rm db', 'No such container: db'],
  ];
  for (const [line = '', ...expected] of cases) {
    const [group = '', command = '', ...args] = line.split(' ');
    const { message, exitCode } = await advised(new CommandError(String(expected[0]), 7), {
      client,
      group,
      command,
      args,
    });
    assert.deepEqual([message.split('\n'), exitCode], [expected, 7], line);
  }
});
