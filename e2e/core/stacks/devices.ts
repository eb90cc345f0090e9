/** Follows docs/guides/devices.md. A CDI file in the form that nvidia-ctk writes stands in for a GPU. */
import assert from 'node:assert/strict';
import { mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { Cluster, eventually } from '../../support/cluster.ts';

const cdiFile = (directory: string): string => `---
cdiVersion: 0.5.0
kind: nvidia.com/gpu
containerEdits:
  env: [NVIDIA_VISIBLE_DEVICES=void]
  hooks:
    - hookName: createContainer
      path: /bin/sh
      args: [sh, -c, 'cat > ${directory}/hook']
  mounts:
    - hostPath: ${directory}/libcuda.so
      containerPath: /usr/lib/libcuda.so
      options: [ro, nosuid, nodev, bind]
devices:
  - name: all
    containerEdits:
      additionalGids: [44]
      deviceNodes:
        - { path: /dev/nvidia0, hostPath: /dev/kmsg }
`;

const stack = `
x-common: &common
  image: ubuntu
  command: sleep 1000
  stop_grace_period: 0s
services:
  gpu:
    <<: *common
    deploy:
      resources:
        reservations:
          devices: [{ driver: nvidia, count: all, capabilities: [gpu] }]
  reader:
    <<: *common
    devices: ['/dev/kmsg:/dev/given:r']
  admin:
    <<: *common
    privileged: true
`;

test('services get devices and privileges on the nodes that allow them', async () => {
  using files = mkdtempDisposableSync(join(tmpdir(), 'skein-devices-'));
  writeFileSync(join(files.path, 'nvidia.yaml'), cdiFile(files.path));
  writeFileSync(join(files.path, 'libcuda.so'), 'library');
  const allowed = ['--service-device', '/dev/kmsg', '--service-device', 'nvidia.com/gpu=*'];
  const daemonFlags = { node2: [...allowed, '--cdi-spec-dir', files.path] };
  await using cluster = await Cluster.start('devices', 2, { managers: 1, daemonFlags });
  const tasksOf = (service: string): string => cluster.must('node1', `docker service ps --no-trunc ${service}`);
  const inTask = async (service: string, script: string): Promise<string> => {
    const list = `docker ps -q --filter name=lab_${service}`;
    const id = await eventually(
      () => `a task of ${service}: ${tasksOf(`lab_${service}`)}`,
      () => cluster.must('node2', list).trim() || undefined,
      60_000,
    );
    return cluster.must('node2', ['docker', 'exec', id, 'sh', '-c', script]).trim();
  };
  const why = (service: string, reason: RegExp) =>
    eventually(`the reason for ${service}`, () => {
      assert.match(tasksOf(service), reason);
      return true;
    });
  cluster.must('node1', 'skein stack deploy --compose --detach --resolve-image never -c - lab', { input: stack });

  const ofGpu =
    "cat /usr/lib/libcuda.so; echo; grep -h Groups /proc/1/status; tr '\\0' '\\n' < /proc/1/environ | grep NVIDIA";
  assert.match(
    await inTask('gpu', `true > /dev/nvidia0 && ${ofGpu}`),
    /^library\nGroups:.*\b44\b.*\nNVIDIA_VISIBLE_DEVICES=void$/,
  );
  assert.match(cluster.must('node2', ['cat', join(files.path, 'hook')]), /"status":"creating"/);
  assert.match(
    await inTask('reader', 'ls /dev/given; (true > /dev/given) 2>&1 || true'),
    /^\/dev\/given\n.*not permitted/,
  );
  await why('lab_admin', /skein\.privileged is not allowed on 2 nodes: set "service-privileged": true in daemon\.json/);

  const create = 'docker service create -d --no-resolve-image --name other --container-label';
  assert.match(cluster.run('node1', `${create} skein.devices=fuse ubuntu`).stderr, /invalid skein\.devices "fuse"/);
  cluster.must('node1', `${create} skein.devices=/dev/null ubuntu`);
  await why('other', /a device of skein\.devices is not allowed on 2 nodes: list the device under "service-devices"/);
  cluster.must('node1', 'docker service rm other');

  await cluster.lab.stopDaemon('node2', 'SIGTERM');
  await cluster.lab.startDaemon('node2', ['--service-privileged']);
  assert.equal(await inTask('admin', 'mount -t tmpfs none /tmp && ls /dev/kmsg'), '/dev/kmsg');
  assert.equal(cluster.must('node1', 'docker ps -aq'), '');
});
