/** The alarms of one leader, for as long as it leads. Its memory counts, so they also go out if the store takes no write. */

import * as z from 'zod';
import type { Node } from '../../base/swarmkit/gen/objects_pb.js';
import { NodeStatus_State } from '../../base/swarmkit/gen/types_pb.js';
import { isRebooting } from '../../swarm/manager/index.ts';
import * as timeline from '../../swarm/manager/timeline/index.ts';
import type { ReadTransaction } from '../../swarm/store/index.ts';
import { webhookKind } from '../doctor/checks/webhook.ts';
import type { Finding } from '../doctor/index.ts';
import { type Change, Episodes, episodeShape, lastingMs } from './episodes.ts';
import { beganMessage, bundled, endedMessage, type Message } from './messages.ts';
import { letterShape, Outbox } from './outbox.ts';
import type { AlarmOptions, Manager } from './types.ts';

/**
 * The times between looks. Each look costs every node some work, so large swarms look less often. A node that is down or unfit
 * causes a look anyway. `waitingMs` tells a finding that lasts from two short ones.
 */
const paces = { usualMs: 60_000, perNodeMs: 3_000, longestMs: 600_000, waitingMs: lastingMs / 3 } as const;

const stateShape = z.object({ episodes: z.array(episodeShape), letters: z.array(letterShape) });

export type Leader = Manager & { readonly recorder: NonNullable<Manager['recorder']> };

const isDown = ({ status }: Node): boolean => status?.state === NodeStatus_State.DOWN;
const hostnames = (nodes: readonly Node[]): string[] => nodes.map(({ description }) => description?.hostname ?? '');

/** A grant of one stack must not learn about another. */
function commonStack(tx: ReadTransaction, services: readonly string[]): string {
  const stacks = services.map((name) => timeline.stackOf(tx.findByName('service', name)?.spec?.annotations?.labels));
  return new Set(stacks).size === 1 ? (stacks[0] ?? '') : '';
}

export class Term {
  readonly leader: Leader;
  readonly #options: AlarmOptions;
  readonly #episodes: Episodes;
  readonly #outbox: Outbox;
  #saved: string;
  #last = { began: -Infinity, troubled: '' };

  constructor(options: AlarmOptions, leader: Leader, signal: AbortSignal) {
    this.#options = options;
    this.leader = leader;
    const stored = leader.store.view((tx) => timeline.alarmsOf(tx, stateShape));
    this.#episodes = new Episodes(stored?.episodes);
    this.#outbox = new Outbox(options.clock, (...sent) => options.post(...sent, signal), stored?.letters);
    this.#saved = JSON.stringify(this.#state());
  }

  async round(): Promise<void> {
    await this.#look();
    // The next leader repeats a message that this one has sent but not crossed out. That is better than losing it.
    do this.#save();
    while (this.#leads() && (await this.#deliver()));
  }

  #leads(): boolean {
    return this.#options.manager()?.recorder === this.leader.recorder;
  }

  #address(): string | undefined {
    return this.leader.store.view(timeline.webhookOf)?.address;
  }

  #nodes(): Node[] {
    return this.leader.store.view((tx) => tx.list('node'));
  }

  #paceMs(): number {
    if (this.#episodes.isWaiting && this.#address() !== undefined) return paces.waitingMs;
    return Math.min(Math.max(paces.usualMs, this.#nodes().length * paces.perNodeMs), paces.longestMs);
  }

  async #look(): Promise<void> {
    const { look, isUnfit, clock } = this.#options;
    const inTrouble = this.#nodes().filter((node) => isDown(node) || node.status?.unfit);
    const troubled = [...hostnames(inTrouble), isUnfit()].join();
    const { findings, began } = await look(troubled === this.#last.troubled ? this.#paceMs() : 0);
    if (began === this.#last.began || !this.#leads()) return;
    this.#last = { began, troubled };
    const nodes = this.#nodes();
    const changes = this.#episodes.follow({
      // The timeline has entries of its own about the webhook, which cannot be told of its failure.
      findings: findings.filter(({ kind }) => kind !== webhookKind),
      elapsed: began,
      date: clock.date(),
      down: hostnames(nodes.filter(isDown)),
      rebooting: hostnames(nodes.filter((node) => isRebooting(node, clock.date()))),
      mayAnnounce: this.#address() !== undefined,
    });
    for (const change of changes) this.#record(change, findings);
    this.#outbox.add(bundled(changes.flatMap((change) => this.#messageOf(change, findings) ?? [])));
  }

  #record(change: Change, findings: readonly Finding[]): void {
    const { recorder, store } = this.leader;
    const { subject, severity, services, nodes: Nodes } = change.episode;
    // A service's timeline shows the cause of its outage, such as a node that is down.
    const hit = findings.flatMap(({ symptomOf, about }) => (symptomOf === subject ? (about?.services ?? []) : []));
    const Services = services.length > 0 ? services : [...new Set(hit)];
    const about = { Services, Nodes, Stack: store.view((tx) => commonStack(tx, Services)) };
    if (change.what === 'ended')
      recorder.add({ ...about, Kind: 'finding-ended', Level: 'info', Text: `ended: ${subject}` });
    if (change.what !== 'began') return;
    const Level = severity === 'fail' ? 'fail' : 'warn';
    recorder.add({ ...about, Kind: 'finding-began', Level, Text: subject, Detail: change.finding.cause ?? '' });
  }

  #messageOf(change: Change, findings: readonly Finding[]): Message | undefined {
    const { hostname } = this.#options.node();
    if (change.what === 'calm') return endedMessage(change.episode, hostname);
    if (change.what !== 'alarm') return undefined;
    const { episode, finding } = change;
    const symptoms = findings.filter(({ symptomOf }) => symptomOf === finding.subject).map(({ subject }) => subject);
    return beganMessage(episode, finding, symptoms, hostname);
  }

  /** @returns whether it has tried a message. */
  async #deliver(): Promise<boolean> {
    const address = this.#address();
    const attempt = await this.#outbox.attempt(address);
    if (attempt === undefined || address === undefined) return false;
    const { failure, isGivenUp } = attempt;
    const { recorder } = this.leader;
    recorder.write((tx) => timeline.putDelivery(tx, address, failure));
    if (!failure) return true;
    const Text = isGivenUp ? 'an alarm was given up, because the webhook fails' : 'the webhook has failed';
    this.#options.logger.warn({ reason: failure }, Text);
    recorder.add({ Kind: 'webhook-failed', Level: isGivenUp ? 'fail' : 'warn', Text, Detail: failure });
    return true;
  }

  #state(): z.output<typeof stateShape> {
    return { episodes: this.#episodes.stored, letters: [...this.#outbox.stored] };
  }

  #save(): void {
    const state = this.#state();
    const text = JSON.stringify(state);
    if (text !== this.#saved && this.leader.recorder.write((tx) => timeline.putAlarms(tx, state))) this.#saved = text;
  }
}
