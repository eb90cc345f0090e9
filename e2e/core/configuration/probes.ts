/** For each key of daemon.json: a value, and where a user sees its effect. */
import type { Settings } from '../../../packages/skein/src/daemon/configuration/index.ts';

export interface Probe {
  /** Its value in the file, of the first or second run of the daemon. */
  readonly value: unknown;
  readonly run?: 'second';
  /** A command on the host. `$address` is the host's, `$dir` the directory of certificates. */
  readonly host: string;
  readonly prints: RegExp;
}

/** Another end-to-end test observes the effect. The flag goes through the same code. */
export type Elsewhere = `e2e/${string}.ts`;

/** A running container with the settings of the first run, for the probes that only look. */
export const specimen = 'specimen';
const inContainer = (command: string): string => `docker exec ${specimen} ${command}`;
const inspect = (format: string): string => `docker inspect -f '${format}' ${specimen}`;

export function probesFor(address: string, dir: string): Readonly<Record<keyof Settings, Probe | Elsewhere>> {
  return {
    'buildkit-address': 'e2e/dockerd/buildkit.test.ts',
    'buildkit-image': 'e2e/dockerd/buildkit.test.ts',
    'cdi-spec-dirs': 'e2e/core/stacks/devices.ts',
    'service-devices': 'e2e/core/stacks/devices.ts',
    'service-privileged': 'e2e/core/stacks/devices.ts',
    'node-generic-resources': 'e2e/core/service-options.test.ts',
    'limit-docker-socket': 'e2e/core/access.test.ts',
    'report-as-docker': 'e2e/core/access.test.ts',
    'disk-cleanup': 'e2e/faults/failures/disk.long.ts',
    'log-rotation': 'e2e/faults/failures/disk.long.ts',
    'connect-time': 'e2e/core/balancing/connect-time.ts',
    'swarm-raft-election-tick': 'e2e/faults/managers.alone.test.ts',
    'swarm-etcd-quota': 'e2e/faults/failures/managers.ts',
    'host-cgroup': {
      value: '/skein-lab/configuration/host',
      host: 'ls -d /sys/fs/cgroup/skein-lab/configuration/host /sys/fs/cgroup/unified/skein-lab/configuration/host',
      prints: /^\/sys.*\/host$/m,
    },
    'cgroup-parent': {
      value: '/skein-lab/configuration/own',
      host: 'id=$(docker run -d ubuntu sleep 100); cat /proc/$(docker inspect -f {{.State.Pid}} $id)/cgroup; docker rm -f $id',
      prints: /\/skein-lab\/configuration\/own\//,
    },
    containerd: { value: '/run/own-containerd.sock', run: 'second', host: 'docker version', prints: /containerd/ },
    'data-root': {
      value: `${dir}/data`,
      host: `docker info -f {{.DockerRootDir}}; ls ${dir}/data`,
      prints: /\/data\n.*containers/s,
    },
    debug: {
      value: true,
      host: 'docker inspect nosuch >/dev/null 2>&1; docker info -f {{.Debug}}; grep -c \'"level":20\' /run/own.log',
      prints: /^true\n[1-9]/,
    },
    'exec-root': { value: '/run/own', host: 'ls /run/own', prints: /netns/ },
    'fast-path': {
      value: 'off',
      host: 'docker swarm init --advertise-addr $address; docker network create -d overlay --attachable over; docker run -d --name fast --network over ubuntu sleep 100; ip -br link | grep -cE "^skein\\w{10}"; docker rm -f fast',
      prints: /^0$/m,
    },
    'flow-cache': {
      value: false,
      host: 'skein info',
      prints: /Flow Cache: off$/m,
    },
    flows: { value: 'off', host: 'curl -s --unix-socket /run/skein.sock http://x/skein/flows', prints: /--flows=off/ },
    group: { value: '4242', host: 'stat -c %g /run/skein.sock', prints: /^4242$/m },
    hosts: {
      value: ['unix:///run/skein.sock', `tcp://${address}`],
      host: 'curl -s --cacert $dir/ca.crt --cert $dir/client.cert --key $dir/client.key https://$address:2376/_ping',
      prints: /^OK/,
    },
    'ip-forward-no-drop': {
      value: true,
      host: 'nft list table inet skein-guard 2>&1 | grep -c drop',
      prints: /^0$/m,
    },
    labels: { value: ['disk=ssd'], host: 'docker info -f {{.Labels}}', prints: /disk=ssd/ },
    'log-level': { value: 'warn', run: 'second', host: 'grep -c \'"level":30\' /run/own.log', prints: /^0$/m },
    'metrics-addr': {
      value: '127.0.0.1:9323',
      host: 'curl -s http://127.0.0.1:9323/metrics',
      prints: /^engine_daemon_container_states_containers\{state="running"\} 1$/m,
    },
    pidfile: { value: '/run/own.pid', host: 'cat /proc/$(cat /run/own.pid)/cmdline', prints: /daemon/ },
    tls: {
      value: true,
      run: 'second',
      host: 'curl -s --cacert $dir/ca.crt https://$address:2376/_ping',
      prints: /^OK/,
    },
    tlsverify: {
      value: true,
      host: 'curl -s --cacert $dir/ca.crt https://$address:2376/_ping || echo refused',
      prints: /refused/,
    },
    tlscacert: {
      value: `${dir}/ca.crt`,
      host: 'curl -s --cacert $dir/ca.crt --cert $dir/issuer.crt --key $dir/issuer.key https://$address:2376/_ping || echo refused',
      prints: /refused/,
    },
    tlscert: {
      value: `${dir}/server.cert`,
      host: 'openssl s_client -connect $address:2376 </dev/null 2>&1',
      prints: /subject=CN ?= ?server/,
    },
    tlskey: {
      value: `${dir}/server.key`,
      host: 'openssl s_client -connect $address:2376 </dev/null 2>&1',
      prints: /Cipher is/,
    },
    'registry-mirrors': {
      value: [`http://${address}:5002`],
      host: 'docker pull mirrored',
      prints: /Downloaded newer image for mirrored:latest/,
    },
    'insecure-registries': {
      value: [`${address}:5001`],
      host: 'docker pull $address:5001/library/mirrored',
      prints: /Status: /,
    },
    'http-proxy': {
      value: `http://${address}:3128`,
      run: 'second',
      host: 'docker pull $address:5001/library/mirrored; cat /run/registries.log',
      prints: /proxy: GET http:\/\/\S+:5001\/v2\/library\/mirrored\/manifests/,
    },
    'https-proxy': {
      value: `http://${address}:3128`,
      run: 'second',
      host: 'docker --config /run/cli pull $address:5003/library/mirrored; cat /run/registries.log',
      prints: /proxy: CONNECT \S+:5003/,
    },
    'no-proxy': {
      value: `${address}:5004`,
      run: 'second',
      host: 'docker --config /run/cli pull $address:5004/library/mirrored; grep -c "proxy.*:5004" /run/registries.log',
      prints: /^0$/m,
    },
    'max-concurrent-downloads': {
      value: 2,
      host: 'sort -u /run/registries.log | grep "at a time"',
      prints: /^mirror: 1 at a time\nmirror: 2 at a time\n$/,
    },
    'max-download-attempts': {
      value: 1,
      run: 'second',
      host: 'docker rmi -f mirrored $address:5001/library/mirrored; docker pull $address:5002/library/mirrored; grep broke /run/registries.log | sort | uniq -c | sort -n | tail -1',
      // Once for the test of mirrors, and once for this probe.
      prints: /unexpected EOF.*\n +[12] mirror: broke off/s,
    },
    'default-cgroupns-mode': { value: 'host', host: inspect('{{.HostConfig.CgroupnsMode}}'), prints: /^host/ },
    'default-ipc-mode': { value: 'shareable', host: inspect('{{.HostConfig.IpcMode}}'), prints: /^shareable/ },
    'default-runtime': { value: 'wrapped', host: 'cat /run/wrapped.log', prints: /create/ },
    runtimes: {
      value: { wrapped: { path: `${dir}/wrapped` } },
      host: 'docker run --rm --runtime wrapped ubuntu echo runs; docker run --rm --runtime nosuch ubuntu true',
      prints: /runs\n.*unknown or invalid runtime name: nosuch/s,
    },
    'default-shm-size': { value: '32m', host: inContainer('df -m /dev/shm'), prints: / 32 / },
    'default-stop-timeout': {
      value: 1,
      // It would exit with 0 just before the usual ten seconds.
      host: `id=$(docker run -d ubuntu sh -c "trap 'sleep 9; exit 0' TERM; sleep 1000 & wait"); docker stop $id; docker wait $id; docker rm $id`,
      prints: /^137$/m,
    },
    'default-ulimits': {
      value: { nofile: { Name: 'nofile', Soft: 1234, Hard: 2345 } },
      // Not those of the exec: runc 1.1.5 sometimes raises its soft limit to the hard one.
      host: inContainer('cat /proc/1/limits'),
      prints: /^Max open files +1234 +2345 /m,
    },
    dns: { value: [address], host: inContainer('nslookup anything.example'), prints: /192\.0\.2\.77/ },
    'dns-opts': { value: ['ndots:3'], host: inContainer('cat /etc/resolv.conf'), prints: /options ndots:3/ },
    'dns-search': { value: ['own.example'], host: inContainer('cat /etc/resolv.conf'), prints: /search own.example/ },
    init: { value: true, host: inContainer('cat /proc/1/cmdline'), prints: /init/ },
    'log-driver': { value: 'local', host: inspect('{{.HostConfig.LogConfig}}'), prints: /\{local / },
    'log-opts': { value: { 'max-size': '1m' }, host: inspect('{{.HostConfig.LogConfig}}'), prints: /max-size:1m/ },
    'no-new-privileges': { value: true, host: inContainer('grep NoNewPrivs /proc/self/status'), prints: /1$/m },
    'seccomp-profile': {
      value: `${dir}/seccomp.json`,
      host: inContainer('mkdir /new'),
      prints: /Operation not permitted/,
    },
    bip: {
      value: '10.77.0.9/24',
      host: 'ip address show skein0',
      prints: /inet 10\.77\.0\.9\/24/,
    },
    'default-address-pools': {
      value: [{ base: '10.88.0.0/16', size: 26 }],
      host: "docker network create own >/dev/null; docker network inspect -f '{{(index .IPAM.Config 0).Subnet}}' own",
      prints: /^10\.88\.\d+\.\d+\/26$/m,
    },
    mtu: { value: 1400, host: inContainer('ip link show eth0'), prints: /mtu 1400/ },
  };
}
