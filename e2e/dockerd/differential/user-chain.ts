/** Rules in the chain DOCKER-USER close published ports. */
import { eventually } from '../../support/cluster.ts';
import type { Engine } from '../clients/engine.ts';
import type { Part } from './part.ts';

const server = 'ubuntu httpd -f -p 80 -h /etc';
const startMs = 90_000;
const ports = { container: 8241, host: 8242, mesh: 8243 };

async function onHost({ cluster }: Engine, host: string, script: string): Promise<boolean> {
  return (await cluster.start(host, ['sh', '-c', script]).finished).exitCode === 0;
}

/** dockerd's mesh needs IPVS, which not every kernel has. Skein's mesh must behave like the other ports. */
const kindsOf = ({ name }: Engine) => Object.entries(ports).filter(([kind]) => name === 'skein' || kind !== 'mesh');

export const userChain: Part = {
  title: 'Rules in DOCKER-USER',
  differences: [],
  portable: /./,
  async observe(engine) {
    const service = 'service create -d --no-resolve-image --stop-grace-period 1s --name';
    await engine.docker(`run -d --name guarded -p ${ports.container}:80 ${server}`);
    await engine.docker(`${service} guarded -p mode=host,published=${ports.host},target=80 ${server}`);
    if (engine.name === 'skein') await engine.docker(`${service} guarded-mesh -p ${ports.mesh}:80 ${server}`);
    const address = await engine.docker('info -f {{.Swarm.NodeAddr}}');
    const ask = (port: number) =>
      onHost(engine, 'outside', `timeout 20 busybox wget -Y off -q -O /dev/null http://${address}:${port}/passwd`);
    const iptables = (rule: string): string => engine.cluster.must(engine.host, `iptables ${rule}`);

    const seen: string[] = [];
    for (const [kind, port] of kindsOf(engine)) {
      await eventually(`port ${port} of ${engine.name} answers`, async () => (await ask(port)) || undefined, startMs);
      const matches = {
        'published port': `-m conntrack --ctorigdstport ${port} --ctdir ORIGINAL`,
        'translated port': `--dport ${kind === 'mesh' ? port : 80}`,
      };
      for (const [name, match] of Object.entries(matches)) {
        const rule = `DOCKER-USER -i eth0 -p tcp ${match} -j REJECT --reject-with tcp-reset`;
        iptables(`-I ${rule}`);
        seen.push((await ask(port)) ? `${kind}: open despite a rule for the ${name}` : `closed by the ${name}`);
        iptables(`-D ${rule}`);
      }
      seen.push((await ask(port)) ? 'open again' : `${kind}: stays closed`);
    }
    // dockerd reorders the chain while it creates networks, so this comes last.
    seen.push(iptables('-S FORWARD 1').trim());
    await engine.docker('rm -f guarded');
    await engine.docker(`service rm guarded ${engine.name === 'skein' ? 'guarded-mesh' : ''}`);
    return seen;
  },
};
