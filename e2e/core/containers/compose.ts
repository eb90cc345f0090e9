/** Debian's Compose v2 deploys stacks as people write them. Each one has to do its work and to leave nothing. */
import assert from 'node:assert/strict';
import { chmodSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isLong } from '../../../packages/skein/src/base/testing.ts';
import { writeApplicationImages } from '../../faults/application/images.ts';
import { type Cluster, eventually, type Outcome } from '../../support/cluster.ts';
import { composeDirectory } from '../../support/compose.ts';
import { part } from '../parts.ts';

/** Together, they have dependencies, health checks, jobs, one-off commands, IPv6, volumes and secrets. */
const usualStacks = ['gateway', 'jobs', 'vault'];
const checkTimeoutMs = 120_000;
/** Ten stacks start at once. */
const scriptTimeoutMs = 300_000;

/** A shell script on the host, and what it prints at last. It is repeated until then. */
type Check = readonly [script: string, prints: RegExp];

/** Asks redis in a service's container. */
const redis = (service: string, ...commands: string[]): string =>
  `docker-compose exec -T ${service} sh -c "printf '${commands.join('\\r\\n')}\\r\\n' | nc -w 2 127.0.0.1 6379"`;

/** The checks of each stack in e2e/core/compose. */
const stacks: Readonly<Record<string, readonly Check[]>> = {
  shop: [
    ['wget -qO- http://127.0.0.1:8101/', /^1 \w+$/],
    [`${redis('database', 'GET orders', 'SCARD done')} | tr -dc '0-9\\n' | tail -n 2 | uniq | wc -l`, /^1$/],
    ['docker-compose ps --format "{{.Service}} {{.Health}}" | sort | uniq -c', /2 api healthy\s+1 database healthy/],
  ],
  blog: [
    ['wget -qO- http://127.0.0.1:8102/cgi-bin/posts?first', /^\+OK\s+:\d/],
    ['docker-compose run --rm backup 2>/dev/null', /appendonly/],
    ['docker-compose up --detach --force-recreate database 2>&1', /Started/],
    ['wget -qO- http://127.0.0.1:8102/cgi-bin/posts', /\bfirst\b/],
  ],
  monitoring: [
    [
      'wget -qO- http://127.0.0.1:8113/',
      /node_load1 \d.*node_interfaces \d.*node_os{ID=debian} 1.*service="dashboard",state="running"/s,
    ],
  ],
  vpn: [
    ['wget -qO- http://127.0.0.1:8104/', /tun0 +inet 10\.8\.0\.2/],
    ['docker-compose exec -T index wget -qO- http://vpn:8080/', /tun0 +inet 10\.8\.0\.2/],
  ],
  gateway: [
    ['wget -qO- --header "Host: wiki.example.test" http://127.0.0.1:8105/', /^wiki\.example\.test$/],
    ['wget -qO- --header "Host: tickets.example.test" http://[::1]:8105/', /^tickets$/],
    ['docker-compose exec -T tickets wget -qO- --header "Host: wiki.example.test" http://[fd00:5::10]/', /^wiki\./],
    ['docker-compose exec -T proxy ip -o address | grep 10.28.5.10/24 | wc -l', /^1$/],
  ],
  jobs: [
    ['wget -qO- http://127.0.0.1:8106/schema', /^version 7$/],
    ['wget -qO- http://127.0.0.1:8106/attempts | wc -l', /^3$/],
    ['docker-compose ps --all --format "{{.Service}} {{.State}} {{.ExitCode}}" import', /^import exited 0$/],
    [
      `docker-compose run --rm -e FORMAT=csv report 'echo $FORMAT; cat schema; exit 3' 2>&1; echo $?`,
      /csv\s+version 7\s+3$/,
    ],
  ],
  replicas: [
    [redis('primary', 'SET price 42', 'WAIT 2 1000'), /:2$/],
    ['docker-compose up --detach --scale replica=3 2>&1', /replica-3/],
    [redis('--index=3 replica', 'GET price', 'INFO replication'), /^\$2\s+42\s.*role:slave/s],
  ],
  files: [
    ['wget -qO- http://127.0.0.1:8108/uploads/picture http://127.0.0.1:8108/thumbnails/picture', /^picture\s+small$/],
    ['cat $SCRATCH/uploads/picture; stat -c %u $SCRATCH/uploads/picture', /^picture\s+1000$/],
    ['docker-compose exec -T web df -m /thumbnails', /tmpfs +1 /],
    ['docker-compose exec -T archive touch /uploads/x 2>&1', /Read-only file system/],
    ['docker run --rm -v files-archive:/archive ubuntu cat /archive/picture', /^picture$/],
  ],
  vault: [
    ['wget -qO- http://127.0.0.1:8109/', /^correct horse battery staple$/],
    [
      'docker-compose exec -T audit grep -E "CapEff|NoNewPrivs|Seccomp:" /proc/self/status',
      /0000\s+NoNew\w+:\s+1\s+Seccomp:\s+2/,
    ],
    [
      'docker-compose exec -T audit sh -c "id -u; ulimit -n; touch /x 2>&1; echo \\$VAULT_DOMAIN"',
      /^65534\s+512\s.*Read-only.*vault\.example\.test$/s,
    ],
  ],
  logs: [['docker-compose logs --no-log-prefix shipper', /application: an order.*legacy: a visit/s]],
};

export const compose = part('Compose v2 deploys stacks', async ({ cluster, context }) => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-compose-'));
  try {
    mkdirSync(join(directory, 'uploads'));
    chmodSync(join(directory, 'uploads'), 0o777);
    await cluster.mustAsync('node1', ['docker', 'load', '--quiet', '--input', await writeApplicationImages(directory)]);
    await cluster.mustAsync('node1', 'docker volume create files-archive');
    const chosen = Object.entries(stacks).filter(([name]) => isLong || usualStacks.includes(name));
    await Promise.all(
      chosen.map(([name, checks]) => context.test(name, () => new Stack(cluster, name, directory).play(checks))),
    );
    await cluster.mustAsync('node1', 'docker volume rm files-archive');
    assert.equal(await cluster.mustAsync('node1', 'docker volume ls --quiet'), '');
  } finally {
    rmSync(directory, { recursive: true });
  }
});

class Stack {
  readonly #cluster: Cluster;
  readonly #name: string;
  readonly #environment: readonly string[];

  /** @param scratch a directory for files of the host. */
  constructor(cluster: Cluster, name: string, scratch: string) {
    this.#cluster = cluster;
    this.#name = name;
    this.#environment = [
      `PATH=${composeDirectory()}:${process.env.PATH}`,
      `COMPOSE_FILE=${join(import.meta.dirname, '../compose', `${name}.yml`)}`,
      `SCRATCH=${scratch}`,
      'BLOG_PASSWORD=secret',
    ];
  }

  /** Deploys the stack, waits until it passes all checks, and removes it. */
  async play(checks: readonly Check[]): Promise<void> {
    try {
      await this.#must('docker-compose up --detach');
      for (const [script, prints] of checks) await this.#until(script, prints);
    } finally {
      await this.#must('docker-compose --profile "*" down --volumes --timeout 1');
    }
    const filter = `--filter label=com.docker.compose.project=${this.#name}`;
    const left = `docker ps --all --quiet ${filter}; docker network ls ${filter} --quiet; docker volume ls ${filter} --quiet`;
    assert.equal(await this.#must(left), '');
  }

  async #until(script: string, prints: RegExp): Promise<void> {
    await eventually(
      `${script} prints ${prints}`,
      async () => {
        const { stdout, stderr } = await this.#run(script);
        return prints.test(stdout.trim()) || assert.fail(`${stdout}${stderr}`);
      },
      checkTimeoutMs,
    );
  }

  async #must(script: string): Promise<string> {
    const { stdout, stderr, exitCode } = await this.#run(script);
    assert.equal(exitCode, 0, `${script}: ${stdout}${stderr}`);
    return stdout;
  }

  #run(script: string): Promise<Outcome> {
    return this.#cluster.runAsync('node1', ['env', ...this.#environment, 'sh', '-c', script], {
      timeoutMs: scriptTimeoutMs,
    });
  }
}
