import assert from 'node:assert/strict';
import { eventually } from '../../support/cluster.ts';
import { part } from '../parts.ts';
import { Story } from './story.ts';

export const settings = part(
  'a task gets the requested user, groups, mounts, secrets, configs, limits and names',
  async ({ cluster }) => {
    const story = new Story(cluster);
    const put = (kind: string, name: string, text: string, ...words: string[]) =>
      cluster.mustAsync('node1', ['docker', kind, 'create', ...words, name, '-'], { input: text });
    await put('secret', 'sec', 'hunter2');
    await put('config', 'plain', 'as it is {{.Service.Name}}');
    await put('config', 'made', '{{secret "key"}} for {{.Service.Name}} {{env "A"}}', '--template-driver=golang');
    const script = [
      'hostname; echo "$A $B"; id -u; id -G; cat /run/secrets/key /etc/plain /etc/made; echo',
      'stat -c "%a %u" /run/secrets/key; ulimit -n; grep CapBnd /proc/self/status; pwd; cat /proc/1/comm',
      'cat /proc/sys/net/ipv4/ip_unprivileged_port_start /proc/self/oom_score_adj',
      'touch /no 2>&1; touch /scratch/yes && echo scratch; ls -d /vol; grep extra /etc/hosts; grep search /etc/resolv.conf',
      'exec sleep 10000',
    ].join('; ');
    await story.create(
      'full',
      '--constraint=node.hostname==node1',
      '--hostname={{.Service.Name}}-{{.Task.Slot}}',
      '--env=A={{.Node.Hostname}}',
      '--env=B={{.Service.Labels.tier}}',
      '--label=tier=front',
      '--user=1000:1001',
      '--group=44',
      '--read-only',
      '--init',
      '--workdir=/tmp',
      '--mount=type=tmpfs,dst=/scratch,tmpfs-size=1m',
      '--mount=type=volume,src=vol-{{.Task.Slot}},dst=/vol',
      '--secret=source=sec,target=key,uid=1000,mode=0400',
      '--config=source=plain,target=/etc/plain',
      '--config=source=made,target=/etc/made',
      '--limit-memory=64m',
      '--limit-cpu=0.5',
      '--limit-pids=50',
      '--ulimit=nofile=100:200',
      '--cap-add=NET_ADMIN',
      '--cap-drop=CHOWN',
      '--sysctl=net.ipv4.ip_unprivileged_port_start=0',
      '--oom-score-adj=100',
      '--host=extra:10.9.9.9',
      '--host=extra-host:host-gateway',
      '--dns-search=example.org',
      'ubuntu',
      'sh',
      '-c',
      script,
    );
    await story.untilRunning('full', 1);
    const printed = await eventually('the task has said all', async () => {
      const text = await story.docker('service', 'logs', '--raw', 'full');
      return text.includes('search example.org') ? text : undefined;
    });
    assert.deepEqual(
      printed.split('\n').filter((line) => !line.startsWith('touch:')),
      [
        'full-1',
        'node1 front',
        '1000',
        '1001 44',
        'hunter2as it is {{.Service.Name}}hunter2 for full {{.Node.Hostname}}',
        '400 1000',
        '100',
        'CapBnd:\t00000000a80435fa',
        '/tmp',
        'docker-init',
        '0',
        '100',
        'scratch',
        '/vol',
        '10.9.9.9\textra',
        '172.17.0.1\textra-host',
        'search example.org',
      ],
    );
    const id = await story.docker('ps', '--quiet', '--filter=label=com.docker.swarm.service.name=full');
    const limits = '--format={{.HostConfig.Memory}} {{.HostConfig.NanoCpus}} {{.HostConfig.PidsLimit}}';
    assert.equal(await story.docker('inspect', limits, id), '67108864 500000000 50');
    await story.remove('full');
  },
);
