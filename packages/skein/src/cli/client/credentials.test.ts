import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { registryCredentials, registryOf } from './credentials.ts';

function withConfig(config: unknown, image: string, DOCKER_AUTH_CONFIG = ''): unknown {
  const directory = mkdtempSync(join(tmpdir(), 'skein-credentials-'));
  try {
    const text = typeof config === 'string' ? config : JSON.stringify(config);
    if (config !== undefined) writeFileSync(join(directory, 'config.json'), text);
    const header = registryCredentials(image, { DOCKER_CONFIG: directory, PATH: directory, DOCKER_AUTH_CONFIG });
    return header === undefined ? undefined : JSON.parse(Buffer.from(header, 'base64url').toString());
  } finally {
    rmSync(directory, { recursive: true });
  }
}

const encoded = (text: string) => Buffer.from(text).toString('base64');

test("an image's registry is the first part of its name if it looks like a host, else Docker Hub", () => {
  assert.equal(registryOf('ubuntu'), 'docker.io');
  assert.equal(registryOf('library/ubuntu:24.04'), 'docker.io');
  assert.equal(registryOf('index.docker.io/library/ubuntu'), 'docker.io');
  assert.equal(registryOf('localhost/a'), 'localhost');
  assert.equal(registryOf('registry.example:5000/team/a:1@sha256:00'), 'registry.example:5000');
});

test("the credentials of the image's registry are sent, and no others", () => {
  const auths = {
    'registry.example:5000': { auth: encoded('ann:se:cret') },
    'https://index.docker.io/v1/': { auth: encoded('bob:pw') },
    'https://old.example/v1/': { auth: encoded('cy:pw') },
  };
  assert.deepEqual(withConfig({ auths }, 'registry.example:5000/a'), {
    username: 'ann',
    password: 'se:cret',
    serveraddress: 'registry.example:5000',
  });
  assert.deepEqual(withConfig({ auths }, 'ubuntu'), {
    username: 'bob',
    password: 'pw',
    serveraddress: 'https://index.docker.io/v1/',
  });
  assert.equal((withConfig({ auths }, 'old.example/a') as { username: string }).username, 'cy');
  assert.equal(withConfig({ auths }, 'registry.example/a'), undefined, 'another port is another registry');
  assert.equal(withConfig(undefined, 'ubuntu'), undefined, 'no file');
  assert.equal(withConfig({}, 'ubuntu'), undefined);
});

test('DOCKER_AUTH_CONFIG comes first, then the exact key, then a URL', () => {
  const auths = { 'https://a.example': { auth: encoded('url:x') }, 'a.example': { auth: encoded('exact:x') } };
  const user = (variable?: string) => (withConfig({ auths }, 'a.example/x', variable) as { username: string }).username;
  const given = (server: string) => JSON.stringify({ auths: { [server]: { auth: encoded('given:x') } } });
  assert.deepEqual([user(), user(given('a.example')), user(given('b.example'))], ['exact', 'given', 'exact']);
  assert.throws(() => user('{secret'), { message: 'DOCKER_AUTH_CONFIG is not valid JSON: correct or unset it' });
});

test('an identity token replaces the password', () => {
  const auths = { 'a.example': { auth: encoded('ann:'), identitytoken: 'T' } };
  assert.deepEqual(withConfig({ auths }, 'a.example/x'), {
    username: 'ann',
    password: '',
    identitytoken: 'T',
    serveraddress: 'a.example',
  });
});

test('a missing helper is named, but only for its registries', () => {
  const helped = { credHelpers: { 'a.example': 'pass' } };
  assert.throws(() => withConfig(helped, 'a.example/x'), /docker-credential-pass is not in PATH/);
  assert.equal(withConfig(helped, 'ubuntu'), undefined);
  const stored = { credsStore: 'desktop', auths: { 'a.example': {} } };
  assert.throws(() => withConfig(stored, 'a.example/x'), /docker-credential-desktop is not in PATH/);
  assert.equal(withConfig(stored, 'ubuntu'), undefined, 'nobody logged in there');
});

test('an invalid configuration file is named in the error', () => {
  assert.throws(() => withConfig('{', 'ubuntu'), /config\.json is not valid JSON/);
  assert.throws(
    () => withConfig({ auths: { 'a.example': { auth: 'nonsense' } } }, 'a.example/x'),
    /is not base64 of user:password/,
  );
});

test('any user name and password are sent unchanged', async () => {
  const user = fc.string({ minLength: 1 }).filter((text) => !text.includes(':') && !text.includes('\0'));
  const password = fc.string().filter((text) => !text.includes('\0'));
  await fc.assert(
    fc.property(user, password, (username, secret) => {
      const sent = withConfig({ auths: { 'a.example': { auth: encoded(`${username}:${secret}`) } } }, 'a.example/x');
      assert.deepEqual(sent, { username, password: secret, serveraddress: 'a.example' });
    }),
    { numRuns: 30 },
  );
});
