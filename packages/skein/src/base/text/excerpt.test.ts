import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { excerptOf, withoutPasswords } from './excerpt.ts';

test('an excerpt is one short line of the last output, without stack frames and control characters', () => {
  assert.equal(excerptOf('1\n2\n3\n4\n\n5\r\n6\n6\n', {}), '2 | 3 | 4 | 5 | 6');
  assert.equal(excerptOf(`Error: no URL\n${'    at main (a.js:1)\n'.repeat(9)}`, {}), 'Error: no URL');
  assert.equal(excerptOf('\u001b[31mred\u001b[0m\u0007\tbell\u202e', {}), 'red bell\\u202e');
  assert.equal(excerptOf(`${'b'.repeat(9000)}\n${'a'.repeat(9000)}\n`, {}), `${'a'.repeat(240)}…`);
  assert.ok(excerptOf(`${'a'.repeat(239)}😀`, {}).isWellFormed());
});

test('an excerpt hides secrets: whole, in part, encoded, and where the line is cut', () => {
  const secrets = ['correct/horse+battery\n', 'USER=ann\nPIN="4711"\n', 'x9'];
  const cases = {
    'login correct/horse+battery failed': 'login *** failed',
    'key correct/h...': 'key ***...',
    'db://ann:correct%2Fhorse%2Bbattery@db': 'db://ann:***@db',
    [`auth ${btoa('correct/horse+battery')}`]: 'auth ***',
    'wrong 4711, wrong x9': 'wrong ***, wrong ***',
    [`${'-'.repeat(236)}correct/horse+battery`]: `${'-'.repeat(236)}***…`,
  };
  for (const [output, expected] of Object.entries(cases)) assert.equal(excerptOf(output, { secrets }), expected);
});

test('an excerpt hides variables, configs, and passwords in the command and in URLs, and keeps the error', () => {
  const inputs = {
    configs: ['# Without this, the connection is refused\n  password = FromConfig-7391\nmax_clients 20\nk9,admin\n'],
    variables: ['URL=pg://app:hunter2@db/shop', 'DEBUG=1', 'PATH=/usr/local/bin'],
    command: ['redis --requirepass horse44', '--token=staple55', 'amqp://app:FromArg_8264@queue'],
  };
  const cases = {
    'bad line: password = FromConfig-7391': 'bad line: ***',
    'bad line: k9,admin': 'bad line: ***',
    'cannot log in with FromConfig-7391': 'cannot log in with ***',
    'hunter2 is wrong': '*** is wrong',
    'tried horse44, staple55, FromArg_8264': 'tried ***, ***, ***',
    'no redis://:a/b@c@cache:6379': 'no redis://:***@cache:6379',
    'no https://ghp_abc@git.test/a': 'no https://***@git.test/a',
    'dial host=db password=abc': 'dial host=db password=***',
  };
  for (const [output, expected] of Object.entries(cases)) assert.equal(excerptOf(output, inputs), expected);
  for (const output of [
    'password authentication failed: connection refused by http://db:80/, exit 1',
    'exec /usr/local/bin/app: unknown setting max_clients',
  ])
    assert.equal(excerptOf(output, inputs), output);
});

test('no input shows its password, whatever is around it', async () => {
  const places = (password: string) => [
    { secrets: [`${password}\n`] },
    { variables: [`A=${password}`] },
    { configs: [`[db]\r\nlogin: "${password}"\r\n`] },
    { configs: [password] },
    { command: ['app', '--db-password', password] },
    { command: [`pg://app:${password}@db`] },
  ];
  const around = fc.string({ unit: 'binary', maxLength: 300 });
  const passwords = fc.stringMatching(/^[A-Z0-9][\w+/%$!.-]{3,40}$/);
  await fc.assert(
    fc.asyncProperty(passwords, around, around, async (password, before, after) => {
      for (const inputs of places(password)) {
        const excerpt = excerptOf(`${before}   ${password} ${after}`, inputs);
        assert.ok(!excerpt.includes(password) && excerpt.length <= 480 && excerpt.isWellFormed(), excerpt);
      }
      assert.equal(withoutPasswords(`to pg://app:${password}@db`), 'to pg://app:***@db');
    }),
  );
});

test('an excerpt hides a password in the encodings and commands in which programs print it', () => {
  for (const [inputs, output, expected] of [
    [{ variables: ['PW=my p@ss!w'] }, 'POST login=my+p%40ss%21w', 'POST login=***'],
    [{ variables: ['PW=s3cr3t'] }, `Basic ${btoa('u:s3cr3t')}`, 'Basic dTp***Q='],
    [{ variables: ['PW=Tr0ub&dor<3x'] }, '{"is":"Tr0ub\\u0026dor\\u003c3x"}', '{"is":"***"}'],
    [{ variables: ['PW=pässwörd1'] }, '{"is": "p\\u00e4ssw\\u00f6rd1"}', '{"is": "***"}'],
    [{ variables: ['URL=amqp://u:k%40t%21z%23e9@mq/'] }, 'refused k@t!z#e9', 'refused ***'],
    [{ secrets: [`${btoa('admin:InnerPw12345')}\n`] }, 'as admin:InnerPw12345', 'as ***'],
    [{}, '+ mysqladmin ping -h db -pHcArgPw4321', '+ mysqladmin ping -h db -p***'],
    [{}, 'redis-cli -a RedisArgPw1 ping', 'redis-cli -a *** ping'],
    [{ command: ['curl', '-fu', 'x', '-u', 'bob:CurlArgPw1', 'web'] }, 'denied CurlArgPw1', 'denied ***'],
    [{}, 'httpd -p8080 -a all -u www:www', 'httpd -p8080 -a all -u www:www'],
  ] as const)
    assert.equal(excerptOf(output, inputs), expected);
});
