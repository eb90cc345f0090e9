/** Prepares a lab's swarm through the API. A command for each step would cost more than the step. */
import assert from 'node:assert/strict';
import type { Lab } from '../../packages/skein/src/lab/index.ts';
import { callApi } from './api.ts';

/** Makes the first hosts managers of a new swarm, and the others its workers. */
export async function createSwarm(lab: Lab, managers: number): Promise<void> {
  const call = async (host: string, method: string, path: string, sent?: object): Promise<unknown> => {
    const { status, body } = await callApi(lab.host(host).paths.socket, method, path, sent);
    assert.equal(status, 200, `${host}: ${method} ${path}: ${JSON.stringify(body)}`);
    return body;
  };
  const [first = assert.fail('the lab has no host'), ...others] = lab.hosts();
  const ListenAddr = '0.0.0.0:2377';
  await call(first.name, 'POST', '/swarm/init', { ListenAddr, AdvertiseAddr: first.address });
  const { JoinTokens } = (await call(first.name, 'GET', '/swarm')) as { JoinTokens: Record<string, string> };
  for (const [index, { name, address }] of others.entries()) {
    const JoinToken = JoinTokens[index + 1 < managers ? 'Manager' : 'Worker'];
    await call(name, 'POST', '/swarm/join', {
      ListenAddr,
      AdvertiseAddr: address,
      RemoteAddrs: [first.address],
      JoinToken,
    });
  }
}
