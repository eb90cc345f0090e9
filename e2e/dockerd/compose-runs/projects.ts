/** Small projects with the shapes of real ones, and what their containers see. */
import { chmodSync } from 'node:fs';
import { join } from 'node:path';
import { common, type Deployment, idle, once, serving } from './deployment.ts';

export type Seen = Record<string, string | number>;

export interface Project {
  readonly files: Readonly<Record<string, string>>;
  observe(deployment: Deployment): Promise<Seen>;
  /** Skein's answers where docs/guides/compose.md says that they differ. */
  readonly differences?: Seen;
}

const check = (script: string, retries = 60): string =>
  `healthcheck: {test: "${script}", interval: 1s, timeout: 10s, retries: ${retries}}`;
const get = (name: string): string => `timeout 3 wget -qO- http://${name}/`;
const healthy = '{condition: service_healthy}';

/** Health checks call their own service, and the gateway finds services by their container names. */
const supabase: Project = {
  files: {
    'compose.yaml': `services:
  db: {${serving('db')}, container_name: supabase-db, restart: unless-stopped, ${check(get('localhost'))}}
  storage: {${serving('storage')}, depends_on: {db: ${healthy}}, ${check(get('storage'))}}
  realtime: {${serving('realtime')}, container_name: realtime-dev.supabase-realtime, depends_on: {db: ${healthy}}}
  pooler: {${serving('$$HOSTNAME')}, scale: 2}
  kong: {${idle}, depends_on: {storage: ${healthy}, realtime: {condition: service_started}}}`,
  },
  async observe(project) {
    await project.up();
    const names = ['db', 'supabase-db', 'DB.supabase_default', 'realtime-dev.supabase-realtime', 'storage'];
    const containers = ['supabase-storage-1', 'supabase-storage-1.supabase_default', 'supabase-storage-2'];
    const replicas = Object.values(await project.fetch('kong', ['supabase-pooler-1', 'supabase-pooler-2']));
    return {
      ...(await project.fetch('kong', [...names, ...containers])),
      'replicas with a name': new Set(replicas.filter((answer) => answer !== '-')).size,
      'addresses of a service with two replicas': await project.exec(
        'kong',
        'nslookup -type=a pooler. | grep -c "^Name:"',
      ),
      'reverse lookup': await project.exec(
        'kong',
        `nslookup $(hostname -i) | sed -n 's/.*name = //p' | sed -E 's/[0-9a-z]{25}/ID/'`,
      ),
    };
  },
  differences: {
    'addresses of a service with two replicas': '1',
    'reverse lookup': 'supabase_kong.1.ID.supabase_default',
  },
};

/** The health check of the proxy calls a server that listens long before it is healthy. */
const slowPeer = (version: number): string => `services:
  web: {${serving(`web${version}`)}, ${check(`test -e /shared/ready${version}`, 1000)}}
  nginx: {${idle}, ${check(`${get('web')} >>/shared/checks`, 30)}}
  client: {${idle}}`;

const sentry: Project = {
  files: { 'compose.yaml': slowPeer(1) },
  async observe(project) {
    const seen: Seen = {};
    let first: string | undefined;
    for (const version of [1, 2]) {
      project.folder.write({ 'compose.yaml': slowPeer(version) });
      await project.up({ detach: true });
      first ??= await project.inspect('nginx', '{{.Id}}');
      const passed = (): number => project.lines('checks').filter((line) => line === `web${version}`).length;
      await project.until(`five checks of nginx have reached web${version}`, () => passed() >= 5);
      seen[`client while web${version} starts`] = Object.values(await project.fetch('client', ['web'])).join();
      project.folder.write({ [`shared/ready${version}`]: '' });
      await project.until(
        `the client reaches web${version}`,
        async () => (await project.exec('client', get('web'))) === `web${version}`,
      );
    }
    return { ...seen, 'nginx was replaced': String(first !== (await project.inspect('nginx', '{{.Id}}'))) };
  },
  differences: { 'client while web1 starts': '-', 'client while web2 starts': '-' },
};

/** Two health checks call each other, and the services have limits, files and variables. */
const telemetry: Project = {
  files: {
    'token.txt': 'secret\n',
    'blank.txt': '',
    'flags.json': '{}\n',
    'more.env': 'FROM_FILE="a b" # note\n',
    'compose.yaml': `services:
  cart: {${serving('cart')}, ${check(get('checkout'))}}
  checkout: {${serving('checkout')}, ${check(get('otel-cart-1'))}}
  frontend:
    {${idle}, hostname: front, user: "65534:65534", group_add: ["77"], working_dir: /tmp, read_only: true, init: true,
     tmpfs: ["/scratch:size=1m"], shm_size: 32m, cap_drop: [ALL], ulimits: {nofile: {soft: 1000, hard: 2000}},
     sysctls: {net.core.somaxconn: 777}, extra_hosts: ["one:192.0.2.1", "two=192.0.2.2"], dns_search: [example.test],
     env_file: more.env, environment: [UNSET, EMPTY=, "FORMAT={{.Name}}", PRICE=$$5], oom_score_adj: 100,
     secrets: [token, blank, {source: token, target: renamed}], configs: [flags, {source: flags, target: /etc/flags.json}],
     deploy: {resources: {limits: {memory: 64M}}}}
  plain: {${idle}}
  wrapped: {${common}, entrypoint: [sh, -c, 'echo "$$0 $$#" >/tmp/arguments; exec sleep infinity']}
secrets: {token: {file: token.txt}, blank: {file: blank.txt}}
configs: {flags: {file: flags.json}}
networks: {default: {name: opentelemetry-demo, driver: bridge}}`,
  },
  async observe(project) {
    await project.up();
    await project.untilHealthy('cart', 'checkout');
    const scripts = [
      'env | grep -v ^HOSTNAME= | sort',
      'id; pwd; umask',
      'hostname | sed -E "s/^[0-9a-f]{12}$/ID/"; hostname -i | wc -w',
      'grep -E "^(Cap|NoNewPrivs|Seccomp:)" /proc/self/status; cat /proc/self/oom_score_adj',
      'touch /file; touch /scratch/file; df -k /dev/shm | tail -1 | tr -s " " | cut -d" " -f2',
      'grep -c "^$(hostname -i).*$(hostname)" /etc/hosts; grep 192.0.2 /etc/hosts | sort',
      'grep -E "^(nameserver|search .*example)" /etc/resolv.conf | sort',
      'cat /proc/sys/net/core/somaxconn /proc/sys/net/ipv4/ip_unprivileged_port_start /proc/sys/net/ipv4/ping_group_range',
      'cat /run/secrets/blank /run/secrets/token /run/secrets/renamed /flags /etc/flags.json',
      'test "$(cat /proc/1/comm)" = sleep || echo init; ls /dev | xargs',
    ];
    const seen: Seen = {};
    for (const service of ['frontend', 'plain'])
      for (const script of scripts) seen[`${service}: ${script}`] = await project.exec(service, script);
    return {
      ...seen,
      ...(await project.fetch('plain', ['cart', 'checkout.opentelemetry-demo'])),
      // For an exec, Go's runtime in runc 1.1 may raise the soft limit again.
      ulimits: await project.exec('frontend', 'grep "open files" /proc/1/limits'),
      'mode of a secret': await project.exec('frontend', 'stat -c %a /run/secrets/token'),
      'arguments of an entrypoint': await project.exec('wrapped', 'cat /tmp/arguments'),
      ping: await project.exec('plain', 'ping -c 1 -W 5 cart >/dev/null; echo $?'),
      "Compose's label": await project.inspect('plain', '{{index .Config.Labels "com.docker.compose.service"}}'),
    };
  },
  differences: { 'mode of a secret': '444', "Compose's label": '' },
};

/** Names with dots. */
const jitsi: Project = {
  files: {
    'compose.yaml': `services:
  prosody: {${serving('prosody')}, networks: {meet.jitsi: {aliases: [xmpp.meet.jitsi]}}}
  jvb: {${serving('jvb')}, networks: [named]}
  etherpad.pad: {${serving('pad')}, networks: [named]}
  hidden: {${serving('hidden')}}
  web: {${idle}, networks: [meet.jitsi, named]}
networks: {meet.jitsi: {}, named: {name: media.jitsi}}`,
  },
  async observe(project) {
    await project.up();
    const names = ['xmpp.meet.jitsi', 'prosody.jitsi_meet.jitsi', 'jvb.media.jitsi', 'jitsi-jvb-1.media.jitsi'];
    const others = ['etherpad.pad', 'jitsi-etherpad.pad-1', 'prosody.media.jitsi', 'hidden', 'jitsi-hidden-1'];
    return await project.fetch('web', [...names, ...others]);
  },
};

/** One alias for two databases, which is also the name of a third. */
const links: Project = {
  files: {
    'compose.yaml': `services:
  db1: {${serving('db1')}}
  db2: {${serving('db2')}}
  db: {${serving('db')}}
  a: {${idle}, links: ["db1:db", "db1:only-a", db2]}
  b: {${idle}, links: ["db2:db"]}
  c: {${idle}}`,
  },
  async observe(project) {
    await project.up();
    const seen: Seen = {};
    for (const service of ['a', 'b', 'c']) {
      Object.assign(seen, await project.fetch(service, ['db.links_default', 'only-a', 'db1', 'db2']));
      seen[`${service} asks db often`] = await project.exec(
        service,
        `for i in $(seq 12); do ${get('db')}; done | sort -u`,
      );
    }
    return seen;
  },
};

/** Services that run once: one that nobody waits for, one that says so, and a migration. */
const oneOffs = (version: number): string => `services:
  db: {${serving(`db${version}`)}}
  buckets: {${once('buckets')}}
  seed: {${once('seed')}, restart: "no", depends_on: [db]}
  retried: {${once('retried')}, restart: on-failure}
  migrate: {${once('migrate')}, depends_on: [db]}
  app: {${idle}, depends_on: {migrate: {condition: service_completed_successfully}}}`;

const outline: Project = {
  files: { 'compose.yaml': oneOffs(1) },
  async observe(project) {
    const seen: Seen = {};
    const unawaited = ['buckets', 'seed', 'retried'];
    for (const [index, step] of ['first', 'unchanged', 'new database'].entries()) {
      project.folder.write({ 'compose.yaml': oneOffs(step === 'new database' ? 2 : 1) });
      const before = project.lines('migrate').length;
      await project.up();
      await project.until(`${step}: all have run`, () => unawaited.every((file) => project.lines(file).length > index));
      for (const file of unawaited) seen[`${step}: runs of ${file}`] = project.lines(file).length;
      seen[`${step}: new runs of migrate`] = project.lines('migrate').length - before;
    }
    return seen;
  },
  differences: { 'unchanged: new runs of migrate': 0 },
};

/** The proxy has a fixed address, and the application answers with the address of each client. */
const trusting = (version: number): string => `include: [proxy.yaml]
services:
  proxy: {environment: {VERSION: "${version}"}, networks: {default: {ipv4_address: 10.77.0.2}}}
  app: {${common}, depends_on: [proxy], command: /app.sh, configs: [app.sh]}
configs: {app.sh: {file: app.sh}}
networks: {default: {ipam: {config: [{subnet: 10.77.0.0/24}, {subnet: "fd77::/64"}]}}}`;

const weblate: Project = {
  files: {
    'proxy.yaml': `services: {proxy: {${serving('proxy')}}}`,
    'app.sh': `#!/bin/sh
mkdir /tmp/cgi-bin
printf '#!/bin/sh\\necho; echo $REMOTE_ADDR' >/tmp/cgi-bin/peer; chmod +x /tmp/cgi-bin/peer
exec httpd -f -p 0.0.0.0:80 -h /tmp`,
  },
  async observe(project) {
    const seen: Seen = {};
    chmodSync(join(project.folder.path, 'app.sh'), 0o755);
    for (const version of [1, 2]) {
      project.folder.write({ 'compose.yaml': trusting(version) });
      await project.up();
      seen[`${version}: name`] = await project.exec('app', "nslookup -type=a proxy. | sed -n 's/^Address: //p'");
      seen[`${version}: peer`] = await project.exec('proxy', 'timeout 10 wget -qO- http://app/cgi-bin/peer');
      seen[`${version}: fixed address`] = await project.exec('app', get('10.77.0.2'));
    }
    return seen;
  },
};

export const projects: Readonly<Record<string, Project>> = {
  weblate,
  links,
  supabase,
  sentry,
  otel: telemetry,
  jitsi,
  outline,
};
