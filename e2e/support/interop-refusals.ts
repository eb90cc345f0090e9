/**
 * Strangers and workers that exceed their rights are refused as dockerd refuses them, and logged once with their
 * address. The swarm is not disturbed.
 */
import assert from 'node:assert/strict';
import { mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import type { CertificateAuthority } from '../../packages/skein/src/swarm/identity/index.ts';
import { rootAuthority } from './edit-store.ts';
import { GossipTap } from './gossip-tap.ts';
import { MixedSwarm } from './mixed.ts';
import { compareWithDockerd, type Seen } from './recorded.ts';

/** The host from which the attacks come. */
const stranger = '172.31.1.1';
/** gRPC status codes. */
const code = { unimplemented: 12, resourceExhausted: 8 } as const;

interface Refusal {
  readonly code: number;
  readonly details: string;
}
interface Outcomes {
  readonly unlockKey: Refusal;
  readonly health: Refusal;
  readonly anonymous: Refusal;
  readonly session: Refusal;
  readonly token: Refusal;
  readonly oversized: Refusal;
  readonly malformed: Refusal;
  readonly unknown: Refusal;
  readonly foreign: string;
  readonly valid?: string;
  readonly expired?: string;
  readonly plain: string;
  readonly garbage: string;
  readonly streams: Readonly<Record<string, string>>;
}

/** Runs hostile.ts against the swarm's manager, and removes the node that it has joined as. */
async function attempt(swarm: MixedSwarm, authority?: CertificateAuthority): Promise<Outcomes> {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-hostile-'));
  const script = join(import.meta.dirname, 'hostile.ts');
  const words = [process.execPath, '--conditions=source', '--disable-warning=ExperimentalWarning', script];
  words.push(swarm.address('node1'), swarm.token, join(directory.path, 'identity'));
  if (authority) words.push(join(directory.path, 'authority.json'));
  writeFileSync(join(directory.path, 'authority.json'), JSON.stringify(authority ?? null));
  const { nodeId, outcomes }: { nodeId: string; outcomes: Outcomes } = JSON.parse(
    await swarm.cluster.mustAsync('outside', words),
  );
  swarm.must('node1', `node rm --force ${nodeId}`);
  return outcomes;
}

function comparable({ unlockKey, health, anonymous, session, token, oversized, unknown, foreign }: Outcomes): Seen {
  return { unlockKey, health, anonymous, session, token, oversized: oversized.code, unknown: unknown.code, foreign };
}

async function askDockerd(): Promise<Seen> {
  await using swarm = await MixedSwarm.start('interop-refusals', ['dockerd'], { dockerd: '26.1' });
  return comparable(await attempt(swarm));
}

/** @param swarm Skein manages it, and the service `blue` has a task on each host. */
export async function checkRefusals(context: TestContext, swarm: MixedSwarm): Promise<void> {
  const { cluster } = swarm;
  const before = swarm.members('blue');
  const log = (): { msg: string; peer?: string; from?: string; cause?: string; reason?: string; method?: string }[] =>
    readFileSync(cluster.lab.host('node1').paths.log, 'utf8')
      .split('\n')
      .filter((line) => line.startsWith('{'))
      .map((line) => JSON.parse(line) as ReturnType<typeof log>[number]);

  const ours = await attempt(swarm, rootAuthority(cluster.lab.host('node1').paths.data));

  await context.test("a worker that calls a manager's methods gets dockerd's error", async () => {
    await compareWithDockerd({ name: 'refusals of a manager', skein: () => comparable(ours), dockerd: askDockerd });
    assert.equal(ours.oversized.code, code.resourceExhausted);
    assert.equal(ours.unknown.code, code.unimplemented);
    assert.notEqual(ours.malformed.code, 0);
  });

  await context.test(
    "a certificate of the swarm's own root that has expired ends the connection, a fresh one does not",
    () => {
      assert.equal(ours.valid, 'still open');
      assert.equal(ours.expired, 'refused');
    },
  );

  await context.test('garbage, plain text, other keys and oversized frames end the connection', () => {
    assert.equal(ours.foreign, 'refused');
    for (const outcome of [ours.plain, ours.garbage, ...Object.values(ours.streams)])
      assert.ok(['closed', 'ECONNRESET', 'EPIPE'].includes(outcome), JSON.stringify(ours));
  });

  await context.test('the log contains each attempt with its address, and repeated gossip once', () => {
    const entries = log();
    const of = (message: string, where: 'peer' | 'from') =>
      entries.filter((entry) => entry.msg === message && entry[where]?.startsWith(stranger));
    const certificates = of('client certificate refused', 'peer');
    assert.equal(certificates.length, 2, JSON.stringify(certificates));
    assert.ok(
      certificates.some(({ reason }) => reason === 'CERT_HAS_EXPIRED'),
      JSON.stringify(certificates),
    );
    assert.ok(of('connection refused', 'peer').length >= 2, JSON.stringify(of('connection refused', 'peer')));
    const refused = of('call refused', 'peer').map(({ method }) => method?.split('/').at(-1));
    for (const method of ['GetUnlockKey', 'Check', 'Heartbeat', 'IssueNodeCertificate'])
      assert.ok(refused.includes(method), `${method} is not among ${refused.join(', ')}`);
    const causes = of('input refused', 'from').map(({ cause }) => cause);
    assert.deepEqual([...new Set(causes)].sort(), causes.sort(), 'once for each cause');
    for (const cause of ['undecryptable', 'unencrypted', 'too-large', 'truncated'])
      assert.ok(causes.includes(cause), `${cause} is not among ${causes.join(', ')}`);
  });

  await context.test('the tasks still run undisturbed', async () => {
    assert.deepEqual(swarm.members('blue'), before);
    await swarm.allReady(swarm.hosts.length);
  });

  await context.test('replayed gossip changes nothing', async () => {
    const tap = GossipTap.start(cluster.lab.host('node1').networkNamespace, swarm.gossipKeys());
    await swarm.scale('blue', before.length + 1);
    await swarm.rowsAreExact('blue');
    const packets = (await tap.stop()).filter(({ transport }) => transport === 'udp');
    await swarm.scale('blue', before.length);
    await swarm.rowsAreExact('blue');
    const members = swarm.members('blue');
    assert.ok(packets.length > 0);
    // Replays the announcement of the removed task.
    const program =
      "const {createSocket}=require('node:dgram');const s=createSocket('udp4');" +
      "let left=0;for(const [to,hex] of JSON.parse(require('node:fs').readFileSync(0,'utf8'))){left++;" +
      "s.send(Buffer.from(hex,'hex'),7946,to,()=>{if(--left===0)s.close()})}";
    cluster.must('outside', [process.execPath, '-e', program], {
      input: JSON.stringify(packets.map(({ to, bytes }) => [to, Buffer.from(bytes).toString('hex')])),
    });
    await sleep(1_000);
    assert.deepEqual(swarm.members('blue'), members);
    await swarm.rowsAreExact('blue');
    await swarm.everyoneTalks('blue', 'blue');
  });
}
