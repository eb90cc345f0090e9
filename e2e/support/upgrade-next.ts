/** After an upgrade, users deploy their project again, and read the facts. These steps run on node1. */
import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import type { HostFacts } from '../../packages/skein/src/observe/index.ts';
import { callApi } from './api.ts';
import type { Cluster } from './cluster.ts';
import type { Release } from './releases.ts';
import { commandOf, shell, type Version } from './upgrade.ts';

/** Each real build gives another image. 0.2.0 loses the seed. */
const dockerfile = `FROM ubuntu AS base
RUN mkdir /data && cat /proc/sys/kernel/random/uuid >/built
FROM base
VOLUME /data
RUN echo seed >/data/seed
COPY page /page
`;

/** Without the constraint, the scheduler prefers the other nodes, which have fewer tasks. */
const composeFile = `name: blog
x-placed: &placed
  placement: { constraints: ["\${PLACE:-node.hostname==node1}"] }
  update_config: { monitor: 100ms }
services:
  migrate:
    build: .
    command: "true"
    volumes: [files:/files]
    deploy: { placement: { constraints: [node.hostname==node1] } }
  built:
    build: .
    command: sleep infinity
    stop_signal: SIGKILL
    depends_on: { migrate: { condition: service_completed_successfully } }
    deploy: *placed
  pulled:
    image: ubuntu
    command: sleep infinity
    stop_signal: SIGKILL
    volumes: [/data]
    environment: { ROUND: "\${ROUND:-1}" }
    deploy: { <<: *placed, update_config: { monitor: 100ms, order: "\${ORDER:-start-first}" } }
volumes:
  files:
`;
const withData = ['built', 'pulled'];

export class Project {
  readonly #cluster: Cluster;
  readonly #folder: string;

  /** Deploys the project with each of these clients, and writes to its anonymous volumes. */
  constructor(cluster: Cluster, ...clients: Release[]) {
    this.#cluster = cluster;
    this.#folder = join(cluster.lab.host('node1').paths.run, 'blog');
    mkdirSync(this.#folder);
    for (const [name, text] of Object.entries({ Dockerfile: dockerfile, 'compose.yaml': composeFile, page: 'first' }))
      writeFileSync(join(this.#folder, name), text);
    for (const client of clients) this.#deploy(client);
    for (const service of withData) this.#in(service, 'touch /data/precious');
  }

  async deployAgain(context: TestContext): Promise<void> {
    await context.test('an unchanged deployment restarts nothing', () => this.#assertRestartsNothing());
    await this.deployChanged(context);
  }

  async deployChanged(context: TestContext): Promise<void> {
    await context.test(
      'a changed deployment brings a correct image, and its tasks take over the anonymous volumes',
      () => {
        const donor = this.#container('pulled');
        writeFileSync(join(this.#folder, 'page'), 'second');
        this.#deploy('current', 'ROUND=2 PLACE=node.hostname!=nobody');
        this.assertHasData();
        assert.equal(this.#in('built', 'cat /page'), 'second');
        assert.equal(this.#shell('docker run --rm blog-built cat /data/seed'), 'seed');
        const time = (what: string, id: string) =>
          Date.parse(this.#shell(`docker inspect -f '{{.State.${what}}}' ${id}`));
        assert.ok(
          time('FinishedAt', donor) <= time('StartedAt', this.#container('pulled')),
          'two tasks had the volume',
        );
      },
    );

    const third = 'ROUND=3 PLACE=node.hostname!=nobody ORDER=stop-first';
    await context.test('the volumes outlast their first containers, and the next update', () => {
      this.#shell('docker ps -aq --filter name=^blog_ --filter status=exited | xargs docker rm -v');
      this.#deploy('current', third);
      assert.equal(this.#in('pulled', "sh -c 'echo $ROUND'"), '3');
      this.assertHasData();
    });

    await context.test('an unchanged deployment restarts nothing after the cache had to make room', async () => {
      const { body } = await callApi(socketOf(this.#cluster), 'POST', '/build/prune?keep-storage=1');
      assert.match(JSON.stringify(body), /"SpaceReclaimed":[1-9]/);
      this.#assertRestartsNothing(third);
    });
  }

  assertHasData(): void {
    for (const service of withData) assert.equal(this.#in(service, 'ls /data/precious'), '/data/precious');
  }

  #assertRestartsNothing(variables = ''): void {
    const tasks = (): string => this.#shell('docker stack ps -q blog | sort');
    const before = tasks();
    const output = this.#deploy('current', variables);
    assert.equal(tasks(), before, output);
  }

  #deploy(client: Version, variables = ''): string {
    return this.#shell(`${variables} ${commandOf(client)} stack deploy --compose 2>&1`);
  }

  #container(service: string): string {
    return this.#shell(`docker ps -q --filter name=^blog_${service}`) || assert.fail(`${service} has left node1`);
  }

  #in(service: string, command: string): string {
    return this.#shell(`docker exec ${this.#container(service)} ${command}`);
  }

  #shell(script: string): string {
    return shell(this.#cluster, 'node1', `cd /run/blog; ${script}`);
  }
}

const socketOf = ({ lab }: Cluster): string => lab.host('node1').paths.socket;

/** @returns a function that asserts that `/skein/facts` still has the members and the limits that it has now. */
export async function watchFacts(cluster: Cluster): Promise<() => Promise<void>> {
  const read = async (): Promise<Set<string>> => {
    const facts = (await callApi(socketOf(cluster), 'GET', '/skein/facts')).body as HostFacts;
    return new Set([...Object.keys(facts), ...facts.limits.map(({ name, setting }) => `${name}: ${setting}`)]);
  };
  const before = await read();
  return async () => assert.deepEqual([...before.difference(await read())], []);
}
