/** nginx under wrk: through published ports and between containers, compared with nginx on a bare host. */
import type { Contestant } from '../contestants.ts';
import type { Started } from '../probe.ts';
import type { BareHosts } from '../stage/bare.ts';
import { runIn } from '../stage/links.ts';
import type { Swarm } from '../stage/swarm.ts';
import type { Bench, Measure, Section } from '../types.ts';
import { connections, Web, webPort } from '../web.ts';

const network = 'bench-http';
/** In each round. Single ratios differ by a tenth, and the goals by less. */
const turns = 8;
const [meshPort, hostPort, runPort] = [8080, 8081, 8082];
const paths = {
  mesh: 'mesh port, task on that node',
  remote: 'mesh port, task on another node',
  forwarded: 'forwarded by one more bare host',
  host: 'host-mode port',
  run: 'port of docker run',
  overlay: 'between containers on two hosts',
} as const;
type Path = keyof typeof paths;
const modes = { keep: 'HTTP', close: 'HTTP without keep-alive' } as const;
type Mode = keyof typeof modes;

/** A client's way to a server. */
interface Route {
  readonly contestant: Contestant;
  /** The rows that get its values. */
  readonly paths: readonly Path[];
  readonly from: string;
  readonly url: string;
  readonly server: Started;
}

export const http: Section = {
  name: 'http',
  title: `nginx and wrk with ${connections} connections`,
  budgetSeconds: 480,
  measures: Object.fromEntries(
    Object.entries(modes).flatMap(([mode, name]) =>
      Object.entries(paths).flatMap(([path, where]): [string, Measure][] => [
        [`http.${mode}.${path}`, { title: `${name}, ${where}`, unit: '1/s', better: 'higher' }],
        [`http.${mode}.${path}.cpu`, { title: `${name}, ${where}, CPU`, unit: 'µs each', better: 'lower' }],
      ]),
    ),
  ),
  async run(bench) {
    await using made = new AsyncDisposableStack();
    made.defer(() => bench.stage.release('skein-uncached'));
    await using web = bench.stage.keep(new Web());
    const routes = await bareRoutes(web, made, await bench.stage.bare());
    const warmUps: Promise<void>[] = [];
    for (const engine of bench.stage.httpEngines) {
      await bench.attempt(`containers of ${engine}`, async () => {
        const swarm = await bench.stage.swarm(engine);
        routes.push(...(await swarmRoutes(web, made, swarm)));
        warmUps.push(swarm.warmedUp());
      });
    }
    await Promise.all(warmUps);
    // The machine's speed changes within seconds, so the turns that are compared follow each other.
    const place = ({ paths: [first = 'mesh'] }: Route): number => Object.keys(paths).indexOf(first);
    routes.sort((a, b) => place(a) - place(b));
    for (const round of bench.rounds()) {
      bench.say(`round ${round}`);
      for (const mode of Object.keys(modes) as Mode[]) {
        for (let turn = 1; turn <= turns; turn++) {
          for (const route of routes) await measure(bench, web, mode, route);
        }
      }
    }
  },
};

async function measure(bench: Bench, web: Web, mode: Mode, route: Route): Promise<void> {
  await bench.attempt(`${route.contestant}, ${modes[mode]}, ${route.paths[0]}`, async () => {
    const load = await web.load(route.from, route.url, route.server, bench.options.seconds, mode === 'keep');
    for (const path of route.paths) {
      bench.record(`http.${mode}.${path}`, route.contestant, load.count / load.seconds);
      bench.record(`http.${mode}.${path}.cpu`, route.contestant, (load.cpuSeconds / load.count) * 1e6);
    }
  });
}

/** nginx on node2, reached directly, and through node1 as a router in both directions. Another one has a firewall. */
async function bareRoutes(
  web: Web,
  made: AsyncDisposableStack,
  { hosts, outside, stateful }: BareHosts,
): Promise<Route[]> {
  const [router, target] = hosts;
  const [near, far] = ['10.86.0.1', '10.86.0.2'];
  const add = (namespace: string, kind: 'address' | 'route', what: string): void => {
    runIn(namespace, `ip ${kind} add ${what}`);
    made.defer(() => runIn(namespace, `ip ${kind} delete ${what}`));
  };
  add(outside.namespace, 'address', `${near}/32 dev eth0`);
  add(target.namespace, 'address', `${far}/32 dev eth0`);
  add(outside.namespace, 'route', `${far} via ${router.address} src ${near}`);
  add(target.namespace, 'route', `${near} via ${router.address}`);
  add(router.namespace, 'route', `${far} via ${target.address}`);
  add(router.namespace, 'route', `${near} via ${outside.address}`);
  const redirects = ['all', 'eth0'].map((link) => `net.ipv4.conf.${link}.send_redirects=0`).join(' ');
  runIn(router.namespace, `busybox sysctl -w net.ipv4.ip_forward=1 ${redirects}`);
  const common = { contestant: 'bare', from: outside.namespace, server: await web.serve(target.namespace) } as const;
  const paths = ['mesh', 'remote', 'host', 'run', 'overlay'] as const;
  const server = await web.serve(stateful.namespace);
  return [
    { ...common, contestant: 'bare-stateful', paths, url: `http://${stateful.address}/`, server },
    { ...common, paths: ['forwarded'], url: `http://${far}/` },
    { ...common, paths, url: `http://${target.address}/` },
  ];
}

/** Each kind of port has a task of its own, because a task in the routing mesh may have rules that others lack. */
async function swarmRoutes(web: Web, made: AsyncDisposableStack, swarm: Swarm): Promise<Route[]> {
  const { contestant } = swarm;
  await swarm.createNetwork(network);
  made.defer(() => swarm.removeNetwork(network));
  const port = (PublishMode: 'ingress' | 'host', PublishedPort: number) => ({
    ports: [{ PublishMode, PublishedPort, TargetPort: webPort }],
  });
  const [client, plain, direct, mesh] = await swarm.startTasks(made, network, [
    { name: 'client', host: 'node1' },
    { name: 'plain', host: 'node2' },
    { name: 'direct', host: 'node2', ...port('host', hostPort) },
    ...(swarm.hasBalancer ? [{ name: 'mesh', host: 'node2', ...port('ingress', meshPort) }] : []),
  ]);
  if (!client || !plain || !direct) throw new Error('not all containers are there');
  const outside = swarm.namespace('outside');
  const routes: Route[] = [];
  const add = async (path: Path, from: string, target: string, server: Started): Promise<void> => {
    const url = `http://${target}/`;
    await swarm.until(`${url} answers`, async () => (await web.load(from, url, server, 0.1, true)).count > 0);
    routes.push({ contestant, paths: [path], from, url, server });
  };
  if (mesh !== undefined) {
    const server = await web.serve(mesh.namespace);
    await add('mesh', outside, `${swarm.address('node2')}:${meshPort}`, server);
    await add('remote', outside, `${swarm.address('node1')}:${meshPort}`, server);
  }
  await add('overlay', client.namespace, plain.address, await web.serve(plain.namespace));
  await add('host', outside, `${swarm.address('node2')}:${hostPort}`, await web.serve(direct.namespace));
  const standalone = await swarm.startContainer(made, 'node2', runPort, webPort);
  await add('run', outside, `${swarm.address('node2')}:${runPort}`, await web.serve(standalone.namespace));
  return routes;
}
