import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { containerRequest, inOrder } from './container-request.ts';
import { containerShape } from './inventory.ts';

/** A stopped container, with the members of dockerd's `inspect` that matter here. */
function inspected(name: string, id: string, HostConfig: object = {}, rest: object = {}) {
  return containerShape.parse({
    ...{ Id: id.repeat(64), Name: `/${name}`, Created: '', Image: 'sha256:0', State: { Running: false } },
    Config: { Image: 'ubuntu', Hostname: id.repeat(12), Entrypoint: null },
    HostConfig: { NetworkMode: 'default', RestartPolicy: {}, LogConfig: {}, ...HostConfig },
    NetworkSettings: { Networks: { bridge: {} } },
    ...rest,
  });
}

const hostOf = (...args: Parameters<typeof containerRequest>) =>
  containerRequest(...args).body.HostConfig as Record<string, unknown>;

describe('the request for a container', () => {
  it('refers to other containers by name, because their IDs change', () => {
    const owner = `container:${'a'.repeat(64)}`;
    const given = { NetworkMode: owner, PidMode: owner, VolumesFrom: ['aaaa:ro'] };
    const host = hostOf(inspected('sidecar', 'b', given), [inspected('db', 'a')]);
    assert.deepEqual([host.NetworkMode, host.PidMode, host.VolumesFrom], ['container:db', 'container:db', ['db:ro']]);
  });

  it('keeps the volumes of a donor that was removed', () => {
    const Mounts = [{ Type: 'volume', Name: 'rows', Source: '/volumes/rows/_data', Destination: '/data', RW: false }];
    const host = hostOf(inspected('web', 'b', { VolumesFrom: ['gone'] }, { Mounts }), []);
    assert.deepEqual(host.VolumesFrom, []);
    assert.deepEqual(host.Mounts, [{ Type: 'volume', Source: 'rows', Target: '/data', ReadOnly: true }]);
  });

  it('names a network that was given by ID, and drops the old ID from the aliases', () => {
    const Networks = { a: { NetworkID: '1111' }, b: { NetworkID: '2222', Aliases: ['web', 'b'.repeat(12)] } };
    const container = inspected('web', 'b', { NetworkMode: '22' }, { NetworkSettings: { Networks } });
    assert.equal(hostOf(container, []).NetworkMode, 'b');
    assert.partialDeepStrictEqual(containerRequest(container, []).endpoints, [['b', { Aliases: ['web'] }], ['a']]);
    assert.doesNotMatch(JSON.stringify(containerRequest(container, []).endpoints), /bbbb/);
  });

  it('does not bring back a network that the container has left', () => {
    assert.equal(hostOf(inspected('web', 'b', {}, { NetworkSettings: { Networks: {} } }), []).NetworkMode, 'none');
  });
});

describe('the order of containers', () => {
  it('puts dependencies first, and ends although links form a circle', () => {
    const all = [
      inspected('web', 'a', { Links: ['/db:/web/db'] }),
      inspected('db', 'b'),
      inspected('left', 'c', { Links: ['right'] }),
      inspected('right', 'd', { Links: ['left'] }),
    ];
    assert.deepEqual(
      inOrder(all).map(({ Name }) => Name),
      ['db', 'web', 'left', 'right'],
    );
  });
});
