/**
 * Runs on a lab host: Debian's docker-registry behind TLS, with basic and with token authentication, a mirror that breaks
 * off downloads, a proxy and a DNS server. Usage: `node registries.ts ADDRESS DIRECTORY`. Prints `ready`, and then a line
 * for each event that the test looks for.
 */
import { execFileSync, spawn } from 'node:child_process';
import { createPrivateKey, sign, X509Certificate } from 'node:crypto';
import { createSocket } from 'node:dgram';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer, request, type ServerResponse } from 'node:http';
import { connect } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { decode, encode, RECURSION_DESIRED } from 'dns-packet';

const [address = '', directory = ''] = process.argv.slice(2);
const ports = { plain: 5001, mirror: 5002, tls: 5000, basic: 5003, token: 5004, issuer: 5005, proxy: 3128 } as const;
/** Answer of the DNS server to every question for an address. */
const answer = '192.0.2.77';
const credentials = 'ann:secret';
const file = (name: string): string => join(directory, name);
const say = (line: string): void => void process.stdout.write(`${line}\n`);

function makeCertificates(): void {
  if (existsSync(file('ca.crt'))) return;
  const openssl = (text: string): void =>
    void execFileSync('openssl', text.split(' '), { cwd: directory, stdio: 'pipe' });
  const key = '-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2';
  openssl(`req -x509 ${key} -keyout ca.key -out ca.crt -subj /CN=hos-authority`);
  for (const name of ['server', 'client']) {
    openssl(
      `req -x509 ${key} -keyout ${name}.key -out ${name}.cert -subj /CN=${name} -CA ca.crt -CAkey ca.key -addext subjectAltName=IP:${address} -addext basicConstraints=CA:FALSE`,
    );
  }
  openssl(`req -x509 -newkey rsa:2048 -nodes -days 2 -keyout issuer.key -out issuer.crt -subj /CN=issuer`);
  // bcrypt, the only form that docker-registry accepts, by way of the C library.
  const [user, password] = credentials.split(':');
  const hash = execFileSync('perl', ['-e', 'print crypt(shift, q($2y$05$abcdefghijklmnopqrstuu))', password ?? '']);
  writeFileSync(file('htpasswd'), `${user}:${hash}\n`);
}

function startRegistry(port: number, settings: Readonly<Record<string, string>> = {}): void {
  const config = file(`registry-${port}.yml`);
  writeFileSync(
    config,
    `version: 0.1\nstorage: {filesystem: {rootdirectory: ${file('storage')}}}\nhttp: {addr: "${address}:${port}"}\n`,
  );
  const registry = spawn('docker-registry', ['serve', config], {
    env: { ...process.env, ...settings },
    stdio: 'ignore',
  });
  process.once('exit', () => registry.kill());
}

const tls = { REGISTRY_HTTP_TLS_CERTIFICATE: file('server.cert'), REGISTRY_HTTP_TLS_KEY: file('server.key') };

/** Issues tokens as the distribution specification describes (spec/auth/jwt), to whoever has the password. */
function startIssuer(): void {
  const certificate = new X509Certificate(readFileSync(file('issuer.crt')));
  const key = createPrivateKey(readFileSync(file('issuer.key')));
  const part = (value: object): string => Buffer.from(JSON.stringify(value)).toString('base64url');
  createServer(({ headers, url = '' }, response) => {
    const given = Buffer.from((headers.authorization ?? '').replace('Basic ', ''), 'base64').toString();
    if (given !== credentials) return void response.writeHead(401).end();
    const [type, name, actions = ''] = (new URL(`http://x${url}`).searchParams.get('scope') ?? '').split(':');
    const now = Math.floor(Date.now() / 1000);
    const claims = { iss: 'hos', aud: 'hos', sub: 'ann', iat: now, nbf: now - 10, exp: now + 300, jti: String(now) };
    const access = [{ type, name, actions: actions.split(',') }];
    const header = { typ: 'JWT', alg: 'RS256', x5c: [certificate.raw.toString('base64')] };
    const text = `${part(header)}.${part({ ...claims, access })}`;
    say(`token for ${name}`);
    response.end(JSON.stringify({ token: `${text}.${sign('sha256', Buffer.from(text), key).toString('base64url')}` }));
  }).listen(ports.issuer, address);
}

/** Forwards to the plain registry, slowly, and breaks off the first attempts to download each blob. */
function startMirror(breaks: number): void {
  const attempts = new Map<string, number>();
  let running = 0;
  createServer(async ({ url = '', headers }, response) => {
    const isBlob = url.includes('/blobs/');
    const attempt = (attempts.get(url) ?? 0) + 1;
    attempts.set(url, attempt);
    if (isBlob) say(`mirror: ${++running} at a time`);
    response.once('close', () => {
      if (isBlob) running--;
    });
    if (isBlob) await sleep(300);
    forward(url, headers, response, isBlob && attempt <= breaks);
  }).listen(ports.mirror, address);
}

function forward(url: string, headers: object, response: ServerResponse, breaks: boolean): void {
  const target = request({ host: address, port: ports.plain, path: url, headers: { ...headers } }, (found) => {
    response.writeHead(found.statusCode ?? 500, found.headers);
    if (!breaks) return void pipeline(found, response, () => {});
    found.once('data', (chunk: Buffer) => {
      say(`mirror: broke off ${url}`);
      response.write(chunk.subarray(0, chunk.length / 2), () => response.destroy());
    });
  });
  target.once('error', () => response.destroy()).end();
}

/** A proxy for plain HTTP, and for TLS by CONNECT. */
function startProxy(): void {
  const server = createServer(({ url = '', headers, method }, response) => {
    say(`proxy: ${method} ${url}`);
    const target = request(url, { method, headers }, (found) => {
      response.writeHead(found.statusCode ?? 500, found.headers);
      pipeline(found, response, () => {});
    });
    target.once('error', () => response.destroy()).end();
  });
  server.on('connect', ({ url = '' }, client) => {
    say(`proxy: CONNECT ${url}`);
    const [host, port] = url.split(':');
    const target = connect(Number(port), host, () => {
      client.write('HTTP/1.1 200 OK\r\n\r\n');
      target.pipe(client).pipe(target);
    });
    target.once('error', () => client.destroy());
    client.once('error', () => target.destroy());
  });
  server.listen(ports.proxy, address);
}

function startDns(): void {
  const socket = createSocket('udp4');
  socket.on('message', (message, { address: from, port }) => {
    const { id, questions = [] } = decode(message);
    const answers = questions.flatMap(({ name, type }) =>
      type === 'A' ? [{ type, name, data: answer } as const] : [],
    );
    socket.send(encode({ type: 'response', id: id ?? 0, flags: RECURSION_DESIRED, questions, answers }), port, from);
  });
  socket.bind(53, address);
}

mkdirSync(directory, { recursive: true });
makeCertificates();
startRegistry(ports.plain);
startRegistry(ports.tls, { ...tls, REGISTRY_HTTP_TLS_CLIENTCAS: `[${file('ca.crt')}]` });
startRegistry(ports.basic, {
  ...tls,
  REGISTRY_AUTH: 'htpasswd',
  REGISTRY_AUTH_HTPASSWD_REALM: 'hos',
  REGISTRY_AUTH_HTPASSWD_PATH: file('htpasswd'),
});
startRegistry(ports.token, {
  REGISTRY_AUTH: 'token',
  REGISTRY_AUTH_TOKEN_REALM: `http://${address}:${ports.issuer}/token`,
  REGISTRY_AUTH_TOKEN_SERVICE: 'hos',
  REGISTRY_AUTH_TOKEN_ISSUER: 'hos',
  REGISTRY_AUTH_TOKEN_ROOTCERTBUNDLE: file('issuer.crt'),
});
startIssuer();
startMirror(Number(process.env.BREAKS ?? 0));
startProxy();
startDns();
process.once('SIGTERM', () => process.exit());
for (const port of Object.values(ports)) {
  for (;;) {
    const isOpen = await new Promise<boolean>((resolve) => {
      const socket = connect(port, address, () => resolve(socket.end() !== undefined)).once('error', () =>
        resolve(false),
      );
    });
    if (isOpen) break;
    await sleep(50);
  }
}
say('ready');
