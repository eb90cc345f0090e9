/** Spellings of a request's URL. A proxy in front of the engine decides by the URL, so the engine must not read another path in it. */
import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { eventually } from '../../support/cluster.ts';
import type { Seen } from '../../support/recorded.ts';
import type { Engine } from './engine.ts';
import { head, statuses } from './http.ts';

const words = (text: string): string[] => text.trim().split(/\s+/);

/** Each begins or ends like a path that a read-only proxy allows. */
const detours = words(String.raw`
  /_ping/../swarm /v1.44/version/../swarm/unlockkey /events/../secrets /_ping/../skein/swarm/backup /_ping/./../swarm
  /_ping/../../../swarm /_ping/../v1.44/swarm /_ping//../swarm /_ping/%2e%2e/swarm /_ping/.%2E/swarm /_ping%2f..%2fswarm
  /_ping/%252e%252e/swarm /_ping%252f..%252fswarm /_ping\..\swarm /_ping/..%5cswarm /_ping/..;/swarm /_ping/.../swarm
  /_ping#/../swarm /_ping%3f/../swarm /_ping%00/../swarm /_ping/%c0%ae%c0%ae/swarm /_ping/%ff/../../swarm
  /swarm#/_ping /swarm%23/_ping /swarm%3f/_ping /swarm;/_ping /containers/urls/export#/json
  http://docker/_ping/../swarm http://docker/_ping/%2e%2e/swarm
`);

const spellings = words(String.raw`
  / // /. /.. //_ping /./_ping /_ping/ /_ping// /_ping/. /_ping/.. /_ping/x/../ /%5fping /%2f_ping /_PING /_ping# /_ping?#
  //example.com/_ping /.//example.com /./\example.com //_ping? //_ping?a=/../b&c=%zz#d /_ping?/../swarm
  /_ping% /_ping%zz /_ping%2 /./%ff%20%25%3F%23 /./a:b@c$d&e+f,g;h=i~j!k*l(m)n'o[p]q"r /%ff /./%C3%A4
  /containers/json/ /containers//json /containers//urls/json /containers/%2furls/json /containers%2furls%2fjson
  /containers/%75rls/json /containers/%2575rls/json /containers/a%2fb/json /containers/a%25/json /containers/%ff/json
  /images/ubuntu%3alatest/json /images/library%2fubuntu/json /images/library//ubuntu/json /images/x/../ubuntu/json
  /volumes/ /networks/ /services/ /volumes/.. /networks/%2e
  /v1.44 /v1.44/ /v1.44//_ping //v1.44/_ping /v1.44/../_ping /v1.44/v1.44/_ping /v1.44./_ping /v1.44.0/_ping /v01.044/_ping
  /v1%2e44/_ping /%761.44/_ping /v1.44%2f_ping /V1.44/_ping /v/_ping /v./_ping /v../_ping /v1..44/_ping /v1.44x/_ping
  /v9.9/../_ping /v9.9/_ping /v9.9/nothing /v1.1/nothing
  http://docker http://docker/ http://docker?a=b http://docker?/_ping http://docker//_ping?a=b http://docker:80/_ping
  HTTP://docker/_ping https://docker/_ping ftp://docker/_ping http:///_ping http://user@docker/_ping http://[::1]/_ping
  http://_ping/swarm/ http://docker#/_ping http://docker\/_ping
  * _ping ../_ping ?a
`);

export async function answersToUrls(engine: Engine): Promise<Seen> {
  await engine.run('urls');
  const seen: Seen = {};
  const ask = async (line: string, ...headers: string[]): Promise<void> => {
    const answer = await engine.raw(head(line, 'Connection: close', ...headers));
    const location = /^Location: (.*)\r$/m.exec(answer)?.[1] ?? [];
    seen[[line, ...headers].join(', ')] = [statuses(answer), location].flat().join(' ');
  };
  for (const url of [...detours, ...spellings]) await ask(`GET ${url}`);
  for (const method of words('HEAD POST PUT DELETE OPTIONS PATCH TRACE'))
    for (const url of words('/_ping/../containers/urls /_ping/%zz /nothing *')) await ask(`${method} ${url}`);
  await ask('CONNECT /_ping/../containers/urls');
  const sessions = words(`
    /_ping/../containers/urls/attach /_ping/%2e%2e/exec/x/start /_ping/../session //grpc /containers/urls/attach/
    /containers/urls/%61ttach /containers/urls%2fattach http://docker/containers/urls/attach /containers/urls/attach#
    /containers/urls/kill#/containers/urls/attach
  `);
  for (const url of sessions) await ask(`POST ${url}?logs=1&stdout=1`, 'Connection: Upgrade', 'Upgrade: tcp');
  await engine.must('DELETE /containers/urls?force=1');
  return seen;
}

/** The command `skein` follows no redirect, so it has to send clean paths, and to fail for others. */
export async function checkNamesInPaths(engine: Engine): Promise<void> {
  const skein = (line: string) => engine.cluster.runAsync(engine.host, `skein ${line}`);
  await engine.run('slashed');
  assert.equal((await skein('inspect --format {{.Name}} /slashed')).stdout, '/slashed\n');
  assert.match((await skein('stop ./slashed')).stderr, /no such object: \/containers\/\.%2Fslashed\/stop/);
  assert.equal((await skein('stop /slashed')).exitCode, 0);
  await engine.must('DELETE /containers/slashed');
}

/** Lets clients read a few routes, by the start or the end of the decoded path. */
const proxyConfiguration = `
defaults
  mode http
  timeout connect 60s
  timeout client 60s
  timeout server 60s
listen engine
  bind unix@/run/haproxy.sock
  acl open path,url_dec -m reg -i ^(/v[0-9.]+)?/(_ping|version|events)
  acl open path,url_dec -m reg -i ^(/v[0-9.]+)?/containers/.*json$
  http-request deny unless METH_GET open
  server engine unix@/run/skein.sock
`;

/** The engine has to be a manager. */
export async function checkSocketProxy({ cluster, host }: Engine): Promise<void> {
  await writeFile(join(cluster.lab.host(host).paths.run, 'haproxy.cfg'), proxyConfiguration);
  const status = async (url: string, ...options: string[]): Promise<string> => {
    const curl = words('curl -s -m 60 -o /dev/null -w %{http_code} --unix-socket /run/haproxy.sock --path-as-is');
    return (await cluster.runAsync(host, [...curl, ...options, url])).stdout;
  };
  const proxy = cluster.start(host, ['haproxy', '-db', '-f', '/run/haproxy.cfg']);
  try {
    await eventually('the proxy answers', async () => (await status('http://docker/_ping')) === '200');
    assert.equal(await status('http://docker/v1.44/containers/json'), '200');
    assert.equal(await status('http://docker/swarm'), '403');
    const served = [];
    for (const url of detours) {
      const answer = await status('http://docker', '--request-target', url);
      if (!/^(301|40[034])$/.test(answer)) served.push(`${answer} ${url}`);
    }
    assert.deepEqual(served, []);
    assert.equal(await status('http://docker/_ping/../swarm', '--location'), '403');
    assert.equal(await status('http://docker/_ping/../version', '--location'), '200');
  } finally {
    await proxy.stop();
  }
}
