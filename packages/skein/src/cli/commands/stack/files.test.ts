/** Stack files and env files as people write and save them. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { RecordingEngine } from './testing.ts';

const withEnvironment = (text: string): string => `services:\n  a:\n    image: x\n    environment: ${text}\n`;
const utf16 = (text: string): Buffer => Buffer.from(text, 'utf16le');

/** @returns the variables of the first service, and what was printed. */
async function deploy(stack: string | Buffer, variables: string | Buffer = '') {
  const directory = mkdtempSync(join(tmpdir(), 'skein-stack-files-'));
  try {
    writeFileSync(join(directory, 's.yml'), stack);
    writeFileSync(join(directory, 'v.env'), variables);
    await using engine = await RecordingEngine.start(directory);
    const { stderr } = await engine.skein(['deploy', '--detach=true', `-c${directory}/s.yml`, 'app'], {});
    const spec = engine.requests.find(({ line }) => line === 'POST /services/create')?.body;
    return { env: spec?.TaskTemplate?.ContainerSpec?.Env, stderr: stderr.replaceAll(`${directory}/`, '') };
  } finally {
    rmSync(directory, { recursive: true });
  }
}

test('a number keeps its value, and a changed spelling is named', async () => {
  const { env, stderr } = await deploy(withEnvironment('{A: 123456789012345678, B: 12e456, C: .inf, D: 1.10, E: 80}'));
  assert.deepEqual(env, ['A=123456789012345678', 'B=12e456', 'C=.inf', 'D=1.1', 'E=80']);
  assert.equal(stderr, 'WARNING: s.yml: line 4: 1.10 is read as the number 1.1: write "1.10" to keep it as it is\n');
});

test('files may be UTF-16, and have any line ends', async () => {
  const forms: ((text: string) => string | Buffer)[] = [
    (text) => `\uFEFF${text.replaceAll('\n', '\r\n')}`,
    (text) => text.replaceAll('\n', '\r'),
    (text) => utf16(`\uFEFF${text}`),
    (text) => utf16(`\uFEFF${text}`).swap16(),
    utf16,
  ];
  for (const form of forms) {
    const deployed = await deploy(form(`${withEnvironment('{A: grün}')}    env_file: v.env\n`), form('B=€\nC=3\n'));
    assert.deepEqual(deployed, { env: ['A=grün', 'B=€', 'C=3'], stderr: '' });
  }
});

test('lines in Windows-1252 keep their letters and are named, and binary files are refused', async () => {
  const stack = `${withEnvironment('{}')}    env_file: v.env\n`;
  const { env, stderr } = await deploy(
    stack,
    Buffer.concat([Buffer.from('A=grün\n'), Buffer.from('B=gr\xfcn\x80\n', 'latin1')]),
  );
  assert.deepEqual(env, ['A=grün', 'B=grün€']);
  assert.match(stderr, /^WARNING: v\.env: line 2 is not UTF-8/);
  assert.deepEqual(await deploy(stack, 'A=1\nB\0=2\n'), {
    env: undefined,
    stderr: 'v.env: line 2 contains a NUL character: save the file as UTF-8 text\n',
  });
  assert.equal((await deploy(stack.replace('v.env', '/'))).stderr, 'open /: is a directory\n');
});

test('quotes and comments stay in the values of an env file, and are named', async () => {
  assert.deepEqual(await deploy(`${withEnvironment('{}')}    env_file: v.env\n`, 'A="x y"\nB=z # c\nC=a#"b"\n'), {
    env: ['A="x y"', 'B=z # c', 'C=a#"b"'],
    stderr: 'WARNING: v.env: quotes and comments are part of the value of A, B, unless you use --compose\n',
  });
});

test('keys without effect are named, and the file deploys', async () => {
  const { env, stderr } = await deploy(`${withEnvironment('{A: 1}')}    depends_on: {b: {condition: service_healthy}}
    networks: {default: {ipv4_address: 10.9.0.5}}
    volumes: [{type: tmpfs, target: /t, tmpfs: {size: 1, mode: 0700}}]
`);
  assert.deepEqual(env, ['A=1']);
  assert.deepEqual(stderr.match(/(?<=^WARNING: s\.yml: services\.a\.)\S+(?= is ignored: )/gm), [
    'depends_on.b',
    'volumes.0.tmpfs.mode',
    'networks.default.ipv4_address',
  ]);
});
