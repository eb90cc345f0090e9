/** Which daemon a command reaches, and with which credentials. The real `docker` writes and reads the same files. */
import assert from 'node:assert/strict';
import { execFile, execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { createServer, type RequestListener, type Server } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough, Readable } from 'node:stream';
import { text as readText } from 'node:stream/consumers';
import { after, test } from 'node:test';
import { promisify } from 'node:util';
import { run } from '../index.ts';
import { registryCredentials } from './credentials.ts';
import { parseHost } from './host.ts';
import type { Environment } from './settings.ts';

const root = mkdtempSync(join(tmpdir(), 'skein-target-'));
const servers: Server[] = [];
after(() => {
  for (const server of servers) server.close().closeAllConnections();
  rmSync(root, { recursive: true });
});

/** An engine that lists one volume with its own name, and knows ann's password. */
const engine =
  (name: string): RequestListener =>
  (request, response) =>
    void readText(request).then((body) => {
      const isWrong = request.url?.endsWith('/auth') && JSON.parse(body).password !== 'se:cret';
      response.writeHead(isWrong ? 401 : 200, { 'Api-Version': '1.44' });
      response.end(JSON.stringify(isWrong ? { message: 'unauthorized' } : { Volumes: [{ Name: name }] }));
    });

async function listening(server: Server): Promise<string> {
  servers.push(server);
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  return `tcp://127.0.0.1:${(server.address() as AddressInfo).port}`;
}
const [one, two] = [await listening(createServer(engine('one'))), await listening(createServer(engine('two')))];

function user() {
  const directory = mkdtempSync(join(root, 'user-'));
  const own = { DOCKER_CONFIG: directory, PATH: `${directory}:${process.env.PATH}` };
  const skein = async (line: string, environment: Environment = {}, input = '') => {
    const [out, err] = [new PassThrough(), new PassThrough()];
    const stdin = Readable.from([Buffer.from(input)]);
    const { signal } = new AbortController();
    const code = await run(line.split(' '), { stdin, out, err, environment: { ...own, ...environment }, signal });
    return { code, out: (await readText(out.end())).trim(), err: await readText(err.end()) };
  };
  return {
    directory,
    skein,
    config: join(directory, 'config.json'),
    reached: async (flags = '', environment: Environment = {}) => {
      const { out, err } = await skein(`${flags} volume ls -q`.trim(), environment);
      return out || err;
    },
    docker: async (line: string) =>
      (await promisify(execFile)('docker', line.split(' '), { env: own, timeout: 60_000 })).stdout,
    sent: (image: string): unknown =>
      JSON.parse(Buffer.from(registryCredentials(image, own) ?? 'bnVsbA', 'base64url').toString()),
  };
}

test("Docker's current context only applies on request, and skein's does not move docker", async () => {
  const { skein, reached, docker, config } = user();
  await docker(`context create one --docker host=${one}`);
  assert.equal((await skein(`context create two --docker host=${two} --description Two`)).code, 0);
  await docker('context use one');
  assert.equal((await skein('context show')).out, 'default');
  assert.equal((await skein('context show', { DOCKER_CONTEXT: 'two' })).out, 'default');
  assert.equal(await reached('--context one', { SKEIN_HOST: two, DOCKER_HOST: two }), 'one');
  assert.equal(await reached('', { SKEIN_CONTEXT: 'one', DOCKER_HOST: two }), 'one');

  await skein('context use two');
  assert.equal(await docker('context show'), 'one\n');
  assert.equal(await reached(), 'two');
  assert.equal(await reached('', { DOCKER_CONTEXT: 'one' }), 'one');
  assert.equal(await reached('', { DOCKER_HOST: one }), 'one');
  assert.equal(await reached(`-H ${one}`, { SKEIN_CONTEXT: 'two' }), 'one');
  assert.match((await skein('context ls')).out, /^one +tcp:\S+\ntwo \* +Two +tcp:/m);
  assert.deepEqual(JSON.parse((await skein('context inspect')).out), JSON.parse(await docker('context inspect two')));
  assert.match((await skein('context rm two')).err, /is in use, set -f/);
  assert.match((await skein('context rm -f one')).err, /in use by docker/);

  await skein('context use --follow-docker');
  assert.equal(await reached(), 'one');
  assert.equal((await skein('context rm two')).out, 'two');
  assert.equal(await docker('context ls -q'), 'default\none\n');
  assert.match(await reached('--context two'), /^context "two" does not exist/);
  assert.match(await reached(`--context one -H ${one}`), /^conflicting options/);

  writeFileSync(config, '{');
  assert.match(await reached(), /config\.json is not valid JSON/);
  assert.equal((await skein('context use default')).code, 0);
});

test('a context carries its TLS files, and both sides are verified', async () => {
  const { skein, reached, docker, directory } = user();
  const certificate = (name: string): string => {
    const place = join(directory, name);
    mkdirSync(place);
    const request = `req -x509 -newkey ed25519 -nodes -subj /CN=${name} -addext subjectAltName=IP:127.0.0.1`;
    execFileSync('openssl', `${request} -keyout key.pem -out cert.pem`.split(' '), { cwd: place, stdio: 'pipe' });
    return place;
  };
  const [server, client] = [certificate('server'), certificate('client')];
  const [cert, key, ca] = [`${server}/cert.pem`, `${server}/key.pem`, `${client}/cert.pem`].map((path) =>
    readFileSync(path),
  );
  const host = await listening(createTlsServer({ cert, key, ca, requestCert: true }, engine('safe')));
  const own = `host=${host},cert=${client}/cert.pem,key=${client}/key.pem`;
  await docker(`context create theirs --docker ${own},ca=${server}/cert.pem`);
  await skein('context create copy --from theirs');
  await skein(`context create wrong --docker ${own},ca=${client}/cert.pem`);
  await skein(`context create blind --docker ${own},skip-tls-verify=true`);
  await skein(`context create nobody --docker host=${host},ca=${server}/cert.pem`);
  for (const name of ['theirs', 'copy', 'blind']) assert.equal(await reached(`--context ${name}`), 'safe', name);
  assert.match(await reached('--context wrong'), /self-signed certificate/);
  assert.match(await reached('--context nobody'), /^error during connect/);
  assert.deepEqual(JSON.parse(await docker('context inspect copy'))[0].TLSMaterial.docker.sort(), [
    'ca.pem',
    'cert.pem',
    'key.pem',
  ]);

  writeFileSync(join(client, 'ca.pem'), cert ?? '');
  const variables = { DOCKER_HOST: host, DOCKER_TLS_VERIFY: '1', DOCKER_CERT_PATH: client };
  assert.equal(await reached('', variables), 'safe');
  assert.equal(await reached(`-H ${one}`, variables), 'one');
  assert.equal(await reached(`-H ${host} --tlsverify`, { DOCKER_CERT_PATH: client }), 'safe');
  assert.match(await reached(`--tlskey ${server}/key.pem`, variables), /^cannot use .*cert\.pem with .*key\.pem/);
});

test('an ssh address cannot become an option or a command', () => {
  const { text: _text, ...host } = parseHost('ssh://ann@[::1]:2222/run/a.sock');
  assert.deepEqual(host, { kind: 'ssh', user: 'ann', address: '::1', port: '2222', socketPath: '/run/a.sock' });
  for (const text of ['ssh://', 'ssh://-oX=y', 'ssh://-l@a', 'ssh://a;b', 'ssh://$(a)@b', 'ssh://a?b'])
    assert.throws(() => parseHost(text), /invalid daemon address/, text);
  assert.throws(
    () => parseHost('ssh://ann:hunter2@a'),
    ({ message }: Error) => /password/.test(message) && !message.includes('hunter2'),
  );
});

const login = `-H ${one} login -u ann --password-stdin`;
const ann = { username: 'ann', password: 'se:cret', serveraddress: 'a.example' };

test('login stores accepted credentials beside the other settings, and logout removes them', async () => {
  const { skein, config, sent, docker } = user();
  writeFileSync(config, JSON.stringify({ psFormat: 'x', auths: { 'https://a.example/v1/': { auth: 'YTpi' } } }));
  const before = readFileSync(config, 'utf8');
  assert.match((await skein(`${login} a.example`, {}, 'wrong')).err, /unauthorized/);
  assert.equal(readFileSync(config, 'utf8'), before);
  assert.equal((await skein(`${login} https://a.example/`, {}, 'se:cret\r\n')).out, 'Login Succeeded');
  assert.deepEqual(sent('a.example/x'), ann);
  assert.equal(statSync(config).mode & 0o777, 0o600);
  assert.match((await skein(`-H ${one} login a.example`)).out, /existing credentials...\nLogin Succeeded/);
  assert.match((await skein(`-H ${one} login b.example`)).err, /without a terminal/);
  await skein(login, {}, 'se:cret');
  assert.equal(await docker('logout'), 'Removing login credentials for https://index.docker.io/v1/\n');
  assert.equal((await skein('logout a.example')).out, 'Removing login credentials for a.example');
  assert.equal((await skein('logout a.example')).out, 'Not logged in to a.example');
  assert.deepEqual(JSON.parse(readFileSync(config, 'utf8')), { psFormat: 'x', auths: {} });
});

test('a credential helper keeps the password out of the file', async () => {
  const { skein, config, sent, docker, directory } = user();
  const kept = join(directory, 'kept');
  const script = `#!/bin/sh
case $1 in store) exec cat >${kept};; list) echo {}; exit;; esac
[ -e ${kept} ] || { echo credentials not found in native keychain; exit 1; }
case $1 in get) cat ${kept};; erase) rm ${kept};; esac`;
  writeFileSync(join(directory, 'docker-credential-file'), script, { mode: 0o755 });
  writeFileSync(config, '{"credsStore":"file"}');
  assert.equal(sent('a.example/x'), null);
  await docker(`-H ${one} login -u ann -p se:cret a.example`);
  const dockers = [kept, config].map((path) => JSON.parse(readFileSync(path, 'utf8')));
  assert.deepEqual(sent('a.example/x'), ann);
  await skein('logout a.example');
  assert.equal(existsSync(kept), false);
  assert.equal((await skein(`${login} a.example`, {}, 'se:cret')).err, '');
  assert.deepEqual(
    [kept, config].map((path) => JSON.parse(readFileSync(path, 'utf8'))),
    dockers,
  );
  writeFileSync(kept, '{"Username":"<token>","Secret":"T"}');
  assert.deepEqual(sent('a.example/x'), { identitytoken: 'T', serveraddress: 'a.example' });
  writeFileSync(kept, 'hunter2');
  assert.throws(() => sent('a.example/x'), { message: 'docker-credential-file get did not answer with JSON' });
});
