/** API 1.52, which dockerd 26.1 does not speak. The expected values are from moby's api/docs/CHANGELOG.md and v1.52.yaml. */
import assert from 'node:assert/strict';
import { asList, asObject, type Json } from '../../../packages/skein/src/base/text/json.ts';
import { callApi } from '../../support/api.ts';
import { at } from '../../support/json.ts';
import { type Engine, sleeper } from './engine.ts';

export async function checkVersions(skein: Engine): Promise<void> {
  const Config = [{ Subnet: '10.79.0.0/24', IPRange: '10.79.0.128/25', Gateway: '10.79.0.1' }];
  await skein.must('POST /networks/create', { Name: 'versions', IPAM: { Config } });
  await skein.run('versions', { ...sleeper, HostConfig: { NetworkMode: 'versions' } });
  const members = async (version: string, path: string, inner: readonly string[]): Promise<string[]> => {
    const body = (await callApi(skein.socket, 'GET', `${version}${path}`)).body as Json;
    return Object.keys(asObject(at(Array.isArray(body) ? asList(body)[0] : body, ...inner)));
  };
  const lastEvent = `/events?since=0&until=${((Date.now() + 2) / 1000).toFixed(3)}&filters={"container":["versions"],"event":["start"]}`;
  const changes = [
    ['/containers/versions/json', ['NetworkSettings'], 'IPAddress', undefined],
    ['/containers/versions/json', ['HostConfig'], 'KernelMemoryTCP', undefined],
    ['/containers/versions/json', ['Config'], 'OnBuild', undefined],
    ['/images/ubuntu/json', [], 'Parent', undefined],
    ['/images/ubuntu/json', ['Config'], 'Entrypoint', undefined],
    ['/info', [], 'KernelMemoryTCP', undefined],
    [lastEvent, [], 'status', undefined],
    ['/system/df?verbose=1', [], 'Images', 'ImageUsage'],
    ['/containers/json', [], undefined, 'Health'],
    ['/containers/versions/stats?stream=0&one-shot=1', [], undefined, 'os_type'],
    ['/networks/versions', [], undefined, 'Status'],
  ] as const;
  for (const [path, inner, removed, added] of changes)
    for (const [version, expected] of [
      ['', removed],
      ['/v1.51', removed],
      ['/v1.52', added],
    ] as const) {
      const all = await members(version, path, inner);
      assert.ok(all.length > 1, `${version}${path}`);
      assert.equal(
        all.filter((name) => name === removed || name === added).join(),
        expected ?? '',
        `${version}${path}`,
      );
    }
  // The network's own address, the gateway, the container and the broadcast address; the last two are in the range.
  assert.deepEqual(at(await skein.must('GET /v1.52/networks/versions'), 'Status', 'IPAM', 'Subnets'), {
    '10.79.0.0/24': { IPsInUse: 4, DynamicIPsAvailable: 126 },
  });
  const sequence = `GET /v1.52${lastEvent} HTTP/1.0\r\nAccept: application/json-seq\r\n\r\n`;
  assert.ok((await skein.raw(sequence)).includes('\r\n\r\n\x1e{"Type":"container"'));
  await skein.must('DELETE /containers/versions?force=1');
  await skein.must('DELETE /networks/versions');
}
