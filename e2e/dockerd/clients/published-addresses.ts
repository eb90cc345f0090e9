/** At which addresses of the host a container's port is open, for each way to name one. */
import { eventually } from '../../support/cluster.ts';
import type { Seen } from '../../support/recorded.ts';
import type { Engine } from './engine.ts';

const server = 'mkdir /www; hostname >/www/index.html; exec busybox httpd -f -p 80 -h /www';
const defaults = { any4: '0.0.0.0', any6: '::', loopback: '127.0.0.1' };
/** The options of one container, or of several that share a port. */
const cases = [
  ['-p 8180:80'],
  ['-p 0.0.0.0:8180:80'],
  ['-p 0.0.0.0::80'],
  ['-p 0.0.0.0:8180-8181:80'],
  ['-p [::]:8180:80'],
  ['-p 0.0.0.0:8180:80 -p [::]:8180:80'],
  ['-p 0.0.0.0:8180:80 -p [::1]:8180:80'],
  ['-p 0.0.0.0:8180:80', '-p [::]:8180:80'],
  ['-p [::]:8180:80', '-p 0.0.0.0:8180:80'],
  ['-P --expose 80'],
  ['-P --expose 80 -p 0.0.0.0:8180:80'],
  ['--network any4 -p 8180:80'],
  ['--network any4 -p 0.0.0.0:8180:80'],
  ['--network any6 -p 8180:80'],
  ['--network any6 -P --expose 80'],
  ['--network any6 -p 0.0.0.0:8180:80'],
  ['--network loopback -P --expose 80'],
  ['--network loopback -p 0.0.0.0:8180:80'],
];

export async function namedAddresses(engine: Engine): Promise<Seen> {
  for (const [index, [name, address]] of Object.entries(defaults).entries()) {
    const option = `com.docker.network.bridge.host_binding_ipv4=${address}`;
    await engine.docker(`network create --subnet 10.81.${index}.0/24 -o ${option} ${name}`);
  }
  const seen: Seen = {};
  for (const containers of cases) {
    const names = containers.map((_, index) => `published${index}`);
    const bindings: string[] = [];
    for (const [index, name] of names.entries()) {
      await engine.docker(`run -d --name ${name} -h ${name} ${containers[index]} ubuntu sh -c`, server);
      await eventually('it listens', () => engine.docker(`exec ${name} wget -qO- http://127.0.0.1/`));
      bindings.push(...(await engine.docker(`port ${name} 80`)).split('\n').sort());
    }
    const port = bindings[0]?.split(':').at(-1);
    const answers = await engine.shell(
      `for at in 127.0.0.1 [::1]; do curl -gs -m 30 http://$at:${port}/ || echo closed; done`,
    );
    seen[containers.join(', and ')] = {
      bindings: bindings.map((binding) => binding.replace(/:\d{5}$/, ':CHOSEN')),
      answers: answers.trim().split('\n'),
    };
    await engine.docker('rm -f', ...names);
  }
  await engine.docker('network rm', ...Object.keys(defaults));
  return seen;
}
