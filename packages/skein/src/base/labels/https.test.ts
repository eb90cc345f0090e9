import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { coversDomain, readRoutes } from './https.ts';

test('items become names, paths and ports in one spelling', () => {
  assert.deepEqual(
    readRoutes(' Shop.Example.com.:8080, shop.example.com/API/v1/:80,bücher.example/:1,*.a.example:65535,'),
    {
      routes: [
        { name: 'shop.example.com', path: '', port: 8080 },
        { name: 'shop.example.com', path: '/api/v1', port: 80 },
        { name: 'xn--bcher-kva.example', path: '', port: 1 },
        { name: '*.a.example', path: '', port: 65_535 },
      ],
      problems: [],
    },
  );
});

test('each mistake is named with its remedy', () => {
  for (const [value, problem] of [
    ['', /it is empty/],
    ['a.example', /"a.example" does not end with the port/],
    ['https://a.example:80', /is a URL/],
    ['a.example:80/api', /write NAME\/PATH:PORT/],
    ['a.example:80 b.example:80', /separate the items with commas/],
    ['a.example:0', /use 1 to 65535/],
    [':8080', /does not begin with a domain name/],
    ['web:8080', /does not begin with a domain name/],
    ['192.0.2.1:80', /does not begin with a domain name/],
    ['a%2eexample:80', /does not begin with a domain name/],
    ['a.example/api/*:80', /has no valid path/],
    ['a.example/../b:80', /has no valid path/],
    ['a.example/API:80,A.example/api/:81', /a.example\/api twice/],
    ['a.example:80,'.repeat(501), /more than 500 items/],
  ] as const)
    assert.match(readRoutes(value).problems.join(), problem, value);
});

test('no text leads to a route with syntax of a Caddyfile, and each route reads back as itself', async () => {
  const piece = fc.constantFrom(...'a B 1 - . / * { } " ` # $ @ \\ % ü ｛ ． , :'.split(' '), ' ', '\n', '.example');
  const text = fc.array(piece, { maxLength: 4 }).map((pieces) => pieces.join(''));
  await fc.assert(
    fc.property(text, text, text, (host, path, rest) => {
      for (const route of readRoutes(`${host}a.example${path}:80${rest}`).routes) {
        assert.match(route.name + route.path, /^(\*\.)?[a-z\d.-]+[\w/.~-]*$/);
        assert.deepEqual(readRoutes(`${route.name}${route.path}:${route.port}`).routes, [route]);
      }
    }),
    { numRuns: 5_000 },
  );
});

test('a pattern covers the names below it, and no others', () => {
  const names = ['example.com', 'a.example.com', 'a.b.example.com', '*.example.com', 'badexample.com'];
  const covered = (pattern: string) => names.filter((name) => coversDomain(pattern, name));
  assert.deepEqual(covered('*.example.com'), ['a.example.com', 'a.b.example.com', '*.example.com']);
  assert.deepEqual(covered('example.com'), ['example.com']);
});
