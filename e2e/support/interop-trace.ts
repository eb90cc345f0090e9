/** `skein trace` to a task of dockerd, which cannot be asked. */
import assert from 'node:assert/strict';
import type { TraceReport } from '../../packages/skein/src/observe/model/trace.ts';
import { callApi } from './api.ts';
import { eventually } from './cluster.ts';
import type { MixedSwarm } from './mixed.ts';

/** @param swarm Skein runs on node1 and dockerd on node2. Both have a task of `blue`. */
export async function checkTraceToDockerd(swarm: MixedSwarm): Promise<void> {
  const { cluster } = swarm;
  const [from, to] = swarm.members('blue');
  assert.ok(from?.host === 'node1' && to?.host === 'node2');
  const [source, target] = [from, to].map(({ name }) => name.replace(/\.\w+$/, ''));
  swarm.must('node2', `exec --detach ${to.container} httpd -f -p 80`);
  const trace = async (): Promise<TraceReport> => {
    const { status, body } = await callApi(swarm.engines.socket('node1'), 'POST', '/skein/trace', {
      source,
      target,
      port: 80,
    });
    assert.equal(status, 200, JSON.stringify(body));
    return body as TraceReport;
  };
  await eventually('the trace succeeds', async () => {
    const report = await trace();
    assert.equal(report.state, 'ok', JSON.stringify(report));
    return true;
  });
  const datagrams = cluster.run('node1', `skein trace --udp ${source} ${target}:80`);
  assert.match(datagrams.stdout, /^note {2}blue\.\d: cannot tell whether a program listens on UDP port 80/m);
  const blocked = 'INPUT -p udp --dport 4789 -j DROP';
  cluster.must('node2', `iptables -I ${blocked}`);
  const [lost] = (await trace().finally(() => cluster.must('node2', `iptables -D ${blocked}`))).tasks;
  assert.deepEqual([lost?.problem, lost?.cause?.hops.at(-1)?.state], ['no reply', 'not asked']);
  assert.ok(lost?.cause?.tested?.includes('no other address on node2 replies'));
  assert.match(lost?.cause?.possible?.[1]?.cause ?? '', /^a firewall between the hosts/);
}
