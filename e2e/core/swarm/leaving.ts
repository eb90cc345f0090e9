import assert from 'node:assert/strict';
import { inNewSwarm } from './turn.ts';

export const leaving = inNewSwarm(
  'a container that stays when its host leaves the swarm does not disturb the next swarm',
  async ({ cluster }) => {
    const docker = (...words: string[]): string => cluster.must('node1', ['docker', ...words]).trim();
    const create = ['network', 'create', '-d', 'overlay', '--attachable'];
    docker('swarm', 'init', '--advertise-addr', '172.31.1.5');
    docker(...create, 'old');
    docker('run', '-d', '--name', 'stays', '--network', 'old', 'ubuntu', 'sleep', '1000');
    docker('swarm', 'leave', '--force');
    assert.equal(docker('inspect', '-f', '{{.State.Running}} {{json .NetworkSettings.Networks}}', 'stays'), 'true {}');
    docker('swarm', 'init', '--advertise-addr', '172.31.1.5');
    // The first networks of all swarms have the same VXLAN ID.
    docker(...create, 'new');
    docker('run', '--rm', '--network', 'new', 'ubuntu', 'true');
  },
);
