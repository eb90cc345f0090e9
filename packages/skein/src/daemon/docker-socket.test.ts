import assert from 'node:assert/strict';
import { linkSync, lstatSync, mkdirSync, mkdtempSync, rmSync, unlinkSync } from 'node:fs';
import { connect, createServer, type Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { silentLogger } from '../base/index.ts';
import { linkDockerSocket } from './docker-socket.ts';

const logger = silentLogger();

/** A daemon that says its name to everybody who connects. */
async function listenAt(path: string, name: string): Promise<Server & AsyncDisposable> {
  const server = createServer((socket) => socket.end(name));
  await new Promise<void>((resolve) => server.listen(path, resolve));
  return server;
}

function whoAnswers(path: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = connect(path).setEncoding('utf8');
    let text = '';
    socket.on('data', (chunk) => (text += chunk));
    socket.once('end', () => resolve(text)).once('error', reject);
  });
}

test("Docker's socket leads to Skein where nobody else uses it, and to dockerd otherwise", async () => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-socket-'));
  const [skein, docker] = [join(directory, 'skein.sock'), join(directory, 'docker.sock')];
  try {
    await using _api = await listenAt(skein, 'skein');
    await linkDockerSocket(skein, docker, logger);
    await linkDockerSocket(skein, docker, logger);
    assert.equal(await whoAnswers(docker), 'skein');
    unlinkSync(docker);

    const dead = await listenAt(join(directory, 'dead'), 'dead');
    linkSync(join(directory, 'dead'), docker);
    await dead[Symbol.asyncDispose]();
    {
      await linkDockerSocket(skein, docker, logger);
      assert.equal(await whoAnswers(docker), 'skein', 'replaces the socket of a dead daemon');
      unlinkSync(docker);
      await using _dockerd = await listenAt(docker, 'dockerd');
      await linkDockerSocket(skein, docker, logger);
      assert.equal(await whoAnswers(docker), 'dockerd', 'a running dockerd keeps its socket');
    }

    mkdirSync(docker);
    await linkDockerSocket(skein, docker, logger);
    assert.ok(lstatSync(docker).isDirectory(), 'left alone');
  } finally {
    rmSync(directory, { recursive: true });
  }
});
