/** One of the two engines that e2e/dockerd/clients.test.ts compares. */
import assert from 'node:assert/strict';
import { connect } from 'node:net';
import { asText, type Json } from '../../../packages/skein/src/base/text/json.ts';
import { type Answer, callApi } from '../../support/api.ts';
import type { Cluster } from '../../support/cluster.ts';
import { type DockerdVersion, dockerdSocket, startDockerd } from '../../support/dockerd.ts';
import { at } from '../../support/json.ts';

/** The newest version that both engines speak. */
const version = '/v1.45';
const timeoutMs = 120_000;

export type EngineName = 'skein' | 'dockerd';

/** A container that stops at once when it is asked to. */
export const sleeper = { Image: 'ubuntu', Cmd: ['sleep', '1000'], StopSignal: 'KILL' };
export const isolated = { ...sleeper, HostConfig: { NetworkMode: 'none' } };

export class Engine {
  readonly socket: string;
  readonly name: EngineName;
  readonly cluster: Cluster;
  readonly host: string;
  readonly #address: string;

  private constructor(cluster: Cluster, name: EngineName, host: string) {
    const { paths } = cluster.lab.host(host);
    this.socket = name === 'skein' ? paths.socket : `${paths.run}/docker.sock`;
    this.#address = name === 'skein' ? 'unix:///run/skein.sock' : dockerdSocket;
    this.name = name;
    this.cluster = cluster;
    this.host = host;
  }

  /** Starts the engine on a host without one, and gives it the image `ubuntu`. */
  static async start(
    cluster: Cluster,
    name: EngineName,
    host: string,
    version: DockerdVersion = '26.1',
  ): Promise<Engine> {
    if (name === 'skein') await cluster.lab.startDaemon(host);
    else await startDockerd(cluster, host, { version });
    const engine = new Engine(cluster, name, host);
    await cluster.importUbuntu([host], () => ['docker', '-H', engine.#address]);
    return engine;
  }

  /** `words` is split at spaces, `more` is not. @returns the trimmed output. @throws CommandError if the command fails. */
  async docker(words: string, ...more: string[]): Promise<string> {
    const command = ['docker', '-H', this.#address, ...words.split(' ').filter(Boolean), ...more];
    return (await this.cluster.mustAsync(this.host, command)).trim();
  }

  /** @param request method and path, such as `GET /info`. */
  ask(request: string, body?: object | string): Promise<Answer> {
    const [method = '', path = ''] = request.split(' ');
    return callApi(this.socket, method, /^\/v\d/.test(path) ? path : `${version}${path}`, body);
  }

  async must(request: string, body?: object): Promise<Json> {
    const answer = await this.ask(request, body);
    assert.ok(answer.status < 400, `${this.#address} ${request}: ${JSON.stringify(answer)}`);
    return answer.body as Json;
  }

  /** @returns the status, and the message of an error with IDs replaced. */
  async outcome(request: string, body?: object | string): Promise<string> {
    const { status, body: answer } = await this.ask(request, body);
    if (status < 400) return String(status);
    const message = typeof answer === 'string' ? answer.trim() : asText(at(answer as Json, 'message'));
    return `${status} ${withoutIds(message)}`;
  }

  /** Creates and starts a container. @returns its ID. */
  async run(name: string, body: object = isolated): Promise<string> {
    const id = asText(at(await this.must(`POST /containers/create?name=${name}`, body), 'Id'));
    await this.must(`POST /containers/${name}/start`);
    return id;
  }

  async createExec(container: string, body: object): Promise<string> {
    return asText(at(await this.must(`POST /containers/${container}/exec`, body), 'Id'));
  }

  /** @returns the output of a script that runs in a container as root. */
  async exec(container: string, script: string): Promise<string> {
    const id = await this.createExec(container, { Cmd: ['sh', '-c', script], User: '0', AttachStdout: true });
    return asText(await this.must(`POST /exec/${id}/start`, { Tty: true })).trim();
  }

  /** Runs a script on the engine's host, where `docker` reaches the engine. @returns its output and errors. */
  async shell(script: string): Promise<string> {
    const words = [
      'env',
      `DOCKER_HOST=${this.#address}`,
      'timeout',
      '--signal=KILL',
      '200',
      'sh',
      '-c',
      `exec 2>&1; ${script}`,
    ];
    return withoutIds((await this.cluster.start(this.host, words).finished).stdout);
  }

  /**
   * Sends bytes, and reads until the engine closes the connection.
   * @param options.input is sent when the answer begins; after it, the client closes its side.
   */
  raw(request: string | Buffer, options: { input?: string; end?: boolean } = {}): Promise<string> {
    return new Promise((resolve) => {
      const socket = connect({ path: this.socket, allowHalfOpen: true });
      let answer = '';
      socket.setEncoding('latin1').on('data', (text: string) => {
        if (answer === '' && options.input !== undefined) socket.end(options.input);
        answer += text;
      });
      socket.setTimeout(timeoutMs, () => socket.destroy(new Error('timed out')));
      // An engine may answer before it has read everything.
      socket.on('error', (error) => resolve(answer || error.message));
      socket.once('end', () => socket.destroy()).once('close', () => resolve(answer));
      socket[options.end ? 'end' : 'write'](request);
    });
  }
}

export function withoutIds(text: string): string {
  return text.replace(/\b([0-9a-f]{64}|[0-9a-z]{25})\b/g, 'ID');
}
