/** Gives a host every kind of stored state that its release has. */
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { copyFileSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { defaultProxyImage } from '../../../packages/skein/src/base/containers/proxy-image.ts';
import { eventually } from '../../support/cluster.ts';
import { Internet } from '../../support/https/internet.ts';
import { logIn, otherRegistry, ownRegistry } from '../../support/login-spy.ts';
import { SshKeys } from '../../support/ssh-keys.ts';
import { type Host, hostName, site } from './host.ts';
import { entries } from './recording.ts';

const create = 'docker service create --detach --no-resolve-image --restart-delay 100ms';
const quickly = 'deploy: {update_config: {monitor: 100ms}, restart_policy: {delay: 100ms}}';

const objects = `
docker load -i ../${entries.image}
docker swarm update --task-history-limit 7
docker node update --label-add zone=north ${hostName}
docker network create -d overlay --attachable --label kept=yes net
docker network create --subnet 192.168.77.0/24 --label kept=yes user
docker volume create --label kept=yes data
docker secret create --label kept=yes word word
docker config create --label kept=yes setting setting
${create} --name echo --network net --secret word --config setting -e KEPT=yes --limit-memory 64m -p 7000:7 app echo
docker run -d --name bridged --restart always --network user -p 7001:7 -v data:/data app bridged
docker run -d --name attached --restart always --network net --network-alias alias -p 7002:7 app attached
docker run -d --name stopped --network user -p 7003:7 -v data:/data:ro -v /anonymous --tmpfs /memory -e KEPT=yes app stopped`;

const logins = `
export DOCKER_CONFIG=/run/admin; ${logIn}
for name in private moved; do ${create} --with-registry-auth --name $name --replicas 0 ${ownRegistry}/app:$name; done`;
/** Up to 0.4.0, a service kept its login in another registry. The second update makes that its previous spec. */
const misplacedLogin = `
docker service update -d --no-resolve-image --image ${otherRegistry}/app:moved moved
docker service update -d --replicas 1 moved; docker service update -d --replicas 0 moved`;

const shop = (image: string): string => `services:
  db: {${image}, command: [db], environment: [ROUND=$ROUND], volumes: ["rows:/rows", /anonymous], ${quickly}}
volumes: {rows: {}}
`;
const team = `services:
  db: {image: app, command: [team], environment: [ROUND=$ROUND], volumes: ["rows:/rows", "restored:/restored"],
    secrets: [word], networks: [default, net], ${quickly}}
networks: {net: {external: true}}
volumes: {rows: {}, restored: {}}
secrets: {word: {file: word}}
`;

/** @returns the files to record, by container or service. */
export async function createContents(host: Host): Promise<Record<string, string[]>> {
  const hasCompose = host.isSince('0.2.0');
  const project = {
    word: randomUUID(),
    setting: randomUUID(),
    page: randomUUID(),
    Dockerfile: 'FROM app\nCOPY page /page\n',
    'shop.yml': shop(hasCompose ? 'build: .' : 'image: app'),
    'team.yml': team,
  };
  mkdirSync(host.at('project'));
  for (const [name, text] of Object.entries(project)) writeFileSync(join(host.at('project'), name), text);
  const written = async (name: string, ...paths: string[]): Promise<string[]> => {
    for (const path of paths) writeFileSync((await host.rootOf(name)) + path, randomUUID());
    return paths;
  };

  await host.shell(objects + logins + (host.isSince('0.5.0') ? '' : misplacedLogin));
  await host.deploy('shop', 1);
  const files: Record<string, string[]> = {
    echo: ['/run/secrets/word', '/setting', '/layers/changed'],
    bridged: await written('bridged', '/data/file', '/file'),
    stopped: ['/data/file', ...(await written('stopped', '/anonymous/file', '/file'))],
    shop_db: [...(await written('shop_db', '/rows/file', '/anonymous/file')), ...(hasCompose ? ['/page'] : [])],
  };
  if (host.isSince('0.3.0'))
    await host.shell(`${create} --name report --mode replicated-job --label skein.schedule='0 7 1 1 *' app`);
  if (host.isSince('0.4.0')) {
    await grantKeys(host);
    // 0.4.0 let a team use a volume that has its stack's prefix, but not its label.
    if (!host.isSince('0.5.0')) await host.shell('docker run --rm -v team_restored:/restored app');
    await host.deploy('team', 1);
    files.team_db = ['/run/secrets/word', ...(await written('team_db', '/rows/file', '/restored/file'))];
  }
  return files;
}

/** One key changes its name from `first` to `second`. */
async function grantKeys(host: Host): Promise<void> {
  using keys = new SshKeys(host.cluster, ['ci', 'renamed'], host.skein);
  const must = async (words: string): Promise<void> => assert.match(await keys.cluster(words, host.skein), /^0 /);
  await must('grant --role deploy --stack team --network net ci ci.pub');
  await must('grant --role read first renamed.pub');
  copyFileSync(keys.fileOn(hostName), host.at('earlierKeys'));
  await must('revoke first');
  await must('grant --role read second renamed.pub');
  copyFileSync(keys.fileOn(hostName), host.at('keys'));
}

/** Orders a certificate. Then the proxy has to leave the host, because its image is too large for a recording. */
export async function orderCertificate(host: Host): Promise<string> {
  using internet = await Internet.start(host.cluster, { images: false, certificateSeconds: 25 * 365 * 86_400 });
  internet.register([site]);
  await host.loadProxy(defaultProxyImage.tag);
  await host.shell(`${host.skein} swarm update ${internet.flags}
    ${create} --name site --label skein.https=${site}:7 app site`);
  const certificate = await host.certificate();
  await host.shell('docker service update -d --constraint-add node.labels.proxy==yes skein-https');
  await eventually('the proxy has stopped', async () => (await host.shell('docker ps -q -f name=skein-https')) === '');
  await host.shell(`docker ps -aq -f name=skein-https | xargs -r docker rm; docker rmi ${defaultProxyImage.tag}`);
  return certificate;
}
