/** Tells a command what has become of the change that it has made to a service. */

import { isDeepStrictEqual } from 'node:util';
import type { Service, ServiceSpec, Task } from '../engine-api/index.ts';
import { setbackOf } from './progress.ts';

export interface Write {
  /** `scale` asks only for a number of tasks, of any version. `none` waits for a service that it has not written. */
  readonly kind: 'update' | 'rollback' | 'scale' | 'none';
  /** The spec that the write has replaced. */
  readonly before?: ServiceSpec | null | undefined;
  /** The service right after the write. dockerd and 0.5.0 do not tell, so the first poll stands in. */
  readonly stored?: Service | null | undefined;
}

export type Outcome =
  /** `undoing`: the manager is rolling the change back. `settled`: only the tasks can still fail it. */
  | { readonly is: 'updating' | 'undoing' | 'settled' }
  /** `isUndone`: the manager has restored the previous spec. */
  | { readonly is: 'failed'; readonly why: string; readonly isUndone?: boolean };

const isRollback = ({ UpdateStatus }: Service): boolean => UpdateStatus?.State?.startsWith('rollback') ?? false;
const failed = (why: string): Outcome => ({ is: 'failed', why });

export class OwnChange {
  readonly id: string;
  readonly #write: Write;
  #stored: Service | undefined;
  /** The manager's reason for a rollback. Older managers drop it when the rollback completes. */
  #cause: string | undefined;

  constructor(id: string, write: Write) {
    this.id = id;
    this.#write = write;
    this.#stored = write.stored ?? undefined;
  }

  get kind(): Write['kind'] {
    return this.#write.kind;
  }

  /** @returns whether a task has not changed since the write, if there was one. Call `outcome` first. */
  precedes({ Version }: Task): boolean {
    return this.kind === 'none' || BigInt(Version?.Index ?? 0) < BigInt(this.#stored?.Version?.Index ?? 0);
  }

  /** @param service as it is now. */
  outcome(service: Service): Outcome {
    const { kind } = this.#write;
    // A write ends an earlier rollback, unless the daemon has said otherwise.
    this.#stored ??= kind === 'none' || kind === 'rollback' ? service : { ...service, UpdateStatus: undefined };
    const isReplaced = !this.#holds(this.#stored.Spec ?? {}, service.Spec ?? {});
    const [state, message] = [service.UpdateStatus?.State ?? '', service.UpdateStatus?.Message ?? ''];
    const { rollbackCause } = setbackOf(service);
    const isOwnRollback = kind === 'rollback' || isRollback(this.#stored);
    if (kind !== 'rollback' && isRollback(service) && (isReplaced || (kind !== 'scale' && !isOwnRollback)))
      return this.#undone(state, message, rollbackCause);
    if (isReplaced) return failed('a later update of the service has replaced this one');
    if (kind === 'scale') return { is: 'settled' };
    if (state === 'paused') return failed(`service update paused: ${message}`);
    // An update that was rolled back before it stopped a task has left this spec running.
    if (state === 'rollback_paused' && !rollbackCause) return failed(`service rollback paused: ${message}`);
    return { is: state === 'updating' || state === 'rollback_started' ? 'updating' : 'settled' };
  }

  #undone(state: string, message: string, rollbackCause: string): Outcome {
    this.#cause = rollbackCause || this.#cause;
    const cause = this.#cause ?? 'the service was rolled back before this update had completed';
    if (state === 'rollback_started') return this.#cause === undefined ? failed(cause) : { is: 'undoing' };
    if (state === 'rollback_paused' && message !== cause)
      return failed(`${cause}\nservice rollback paused: ${message}`);
    return { is: 'failed', why: cause, isUndone: true };
  }

  /** Others may scale or label the service meanwhile, unless this write has changed the same value. */
  #holds(own: ServiceSpec, now: ServiceSpec): boolean {
    const { kind, before } = this.#write;
    const isSame = (read: (spec: ServiceSpec) => unknown): boolean => isDeepStrictEqual(read(own), read(now));
    if (kind === 'scale') return isSame(({ Mode }) => Mode);
    if (!isSame(({ TaskTemplate, EndpointSpec }) => [TaskTemplate, EndpointSpec])) return false;
    if (!before) return true;
    const labels = Object.keys({ ...before.Labels, ...own.Labels });
    const reads = [({ Mode }: ServiceSpec) => Mode, ...labels.map((key) => (spec: ServiceSpec) => spec.Labels?.[key])];
    return reads.every((read) => isSame(read) || isDeepStrictEqual(read(before), read(own)));
  }
}
