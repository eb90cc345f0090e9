/** Valid Compose files, each with one small change. */
import { parse, stringify } from 'yaml';
import { changedMembers } from '../../support/mistakes.ts';

/** Each line is added to a service on its own. */
const serviceLines = `
image: a:1
build: {context: ., dockerfile: D, args: {A: b}, target: t, labels: [a=1], no_cache: true, pull: true, network: host, tags: [b]}
build: {dockerfile_inline: FROM a, args: [A=b], extra_hosts: ["h:192.0.2.1"], secrets: [s]}
build: .
cap_add: [NET_ADMIN]
cap_drop: [ALL]
command: a b
command: [a, b]
entrypoint: [a]
configs: [c]
configs: [{source: c, target: /c, uid: "1", gid: "2", mode: 288}]
secrets: [s]
secrets: [{source: s, target: t}]
container_name: one
cpus: 0.5
cpu_quota: 50000
depends_on: [db]
depends_on: {db: {condition: service_healthy, required: true, restart: true}}
deploy: {mode: replicated, replicas: 2, endpoint_mode: vip, labels: {a: b}}
deploy: {update_config: {parallelism: 2, delay: 1s, failure_action: pause, monitor: 2s, max_failure_ratio: 0.5, order: start-first}}
deploy: {resources: {limits: {cpus: "0.5", memory: 64m, pids: 9}, reservations: {cpus: 0.1, memory: 32m}}}
deploy: {resources: {reservations: {devices: [{capabilities: [gpu], count: 1, driver: nvidia}]}}}
deploy: {restart_policy: {condition: on-failure, delay: 1s, max_attempts: 3, window: 9s}}
deploy: {placement: {constraints: [node.role==worker], preferences: [{spread: node.labels.a}], max_replicas_per_node: 1}}
devices: ["/dev/fuse:/dev/fuse:rwm", {source: /dev/null, target: /dev/n}]
dns: [192.0.2.1]
dns_opt: [ndots:2]
dns_search: example.org
env_file: [a.env, {path: b.env, required: false}]
environment: {A: b}
environment: [A=b, B]
expose: ["80"]
extends: {file: base.yaml, service: base}
extra_hosts: ["h:192.0.2.1"]
extra_hosts: {h: 192.0.2.1}
group_add: ["1"]
healthcheck: {test: [CMD, a], interval: 1s, timeout: 2s, retries: 3, start_period: 4s, start_interval: 5s}
healthcheck: {disable: true}
hostname: h
init: true
labels: {a: b}
labels: [a=b]
label_file: [a.env]
links: ["db:other"]
logging: {driver: local, options: {max-file: "2"}}
mem_limit: 64m
mem_reservation: 32m
network_mode: host
networks: [n]
networks: {n: {aliases: [x]}}
oom_score_adj: 5
pids_limit: 9
platform: linux/amd64
ports: ["80:81/udp"]
ports: [{target: 80, published: "81", protocol: tcp, mode: host, host_ip: 127.0.0.1, name: web}]
privileged: true
profiles: [one]
pull_policy: always
read_only: true
restart: on-failure:3
scale: 2
security_opt: [no-new-privileges]
shm_size: 64m
stdin_open: true
stop_grace_period: 1s
stop_signal: SIGINT
sysctls: {net.core.somaxconn: 9}
tmpfs: [/t]
tty: true
ulimits: {nofile: {soft: 1, hard: 2}, nproc: 3}
user: ann
volumes: ["data:/v:ro", "/a:/a"]
volumes: [{type: volume, source: data, target: /v, read_only: true, volume: {nocopy: true, subpath: s}}]
volumes: [{type: bind, source: /a, target: /a, bind: {propagation: rslave, create_host_path: true}}]
volumes: [{type: tmpfs, target: /t, tmpfs: {size: 1m, mode: 448}}]
working_dir: /w`;

/** Each line replaces a key of the file. */
const fileLines = `
name: other
version: "3.8"
include: [{path: base.yaml, env_file: a.env, project_directory: .}]
networks: {n: {name: m, driver: overlay, internal: true, attachable: true, enable_ipv6: false, labels: {a: b}, driver_opts: {encrypted: "true"}}}
networks: {n: {ipam: {driver: default, config: [{subnet: 10.9.0.0/16, ip_range: 10.9.1.0/24, gateway: 10.9.0.1}]}}}
networks: {n: {external: true}}
volumes: {data: {name: w, driver: local, driver_opts: {type: tmpfs}, labels: [a=b]}}
volumes: {data: {external: true, name: w}}
secrets: {s: {file: a.env, name: t, labels: {a: b}}}
secrets: {s: {environment: A}}
configs: {c: {content: text}}
configs: {c: {external: true}}
services: {app: {image: a}}`;

export const otherFiles = {
  '.env': 'A=project\n',
  'a.env': 'E=a\n',
  'base.yaml': 'services: {base: {image: base, user: bob}}\n',
};

const sections = { networks: { n: {} }, volumes: { data: {} }, secrets: { s: { file: 'a.env' } } };
const fileWith = (app: object, rest: object = {}) => ({
  services: { app, db: { image: 'db' } },
  ...{ ...sections, configs: { c: { file: 'a.env' } } },
  ...rest,
});
const usesAll = { image: 'a', networks: ['n'], volumes: ['data:/v'], secrets: ['s'], configs: ['c'] };

export interface Change {
  /** The changed line. */
  readonly name: string;
  readonly text: string;
}

function changesOf(lines: string, file: (line: object, key: string) => object): Change[] {
  return lines
    .trim()
    .split('\n')
    .map((line) => parse(line))
    .flatMap((line) =>
      [line, ...changedMembers(line)].map((each) => ({
        name: JSON.stringify(each),
        text: stringify(file(each, Object.keys(line)[0] ?? ''), { compat: 'yaml-1.1', aliasDuplicateObjects: false }),
      })),
    );
}

const all = [
  ...changesOf(serviceLines, (line, key) => fileWith(key === 'image' ? line : { image: 'a', ...line })),
  ...changesOf(fileLines, (line) => fileWith(usesAll, line)),
];
export const changes: readonly Change[] = [...new Map(all.map((change) => [change.text, change])).values()];
