import { clone } from '@bufbuild/protobuf';
import {
  ScheduleStatus_Run as Run,
  type Service,
  ServiceSchema,
  type Task,
} from '../../../../base/swarmkit/gen/objects_pb.js';
import { scheduleOf } from '../../../spec/index.ts';
import type { StoreEvent, WriteTransaction } from '../../../store/index.ts';
import { Earliest, type LoopContext, type LoopTask } from '../../model/loop.ts';
import { isAtRest, noteResult } from './run.ts';
import { beginDueRun, followLabels, followsLabels, nextMs } from './status.ts';

/** Timers do not notice when the clock is set, or when the host sleeps. */
const longestWaitMs = 10_000;

const hasSchedule = (service: Service): boolean =>
  service.scheduleStatus !== undefined || scheduleOf(service.spec) !== undefined;

/** The loop that begins the runs of scheduled jobs. A due run waits until the former one has ended. */
export class JobClock implements LoopTask {
  readonly name = 'job clock';
  /** Jobs whose due run waits for their tasks. BOUNDED by the services. */
  readonly #waiting = new Set<string>();

  notice(events: readonly StoreEvent[]): boolean {
    return events.some(
      ({ table, object }) =>
        (table === 'service' && hasSchedule(object as Service)) ||
        (table === 'task' && this.#waiting.has((object as Task).serviceId)),
    );
  }

  run({ store, clock }: LoopContext): number | undefined {
    const now = clock.date();
    const next = new Earliest();
    this.#waiting.clear();
    for (const service of store.view((tx) => tx.list('service').filter(hasSchedule))) {
      next.add(store.update((tx) => this.#step(tx, service, now)));
      next.add(now + longestWaitMs);
    }
    return next.time;
  }

  /** @returns the next due time. Undefined after a change, whose event wakes the loop. */
  #step(tx: WriteTransaction, stored: Service, now: number): number | undefined {
    if (!followsLabels(stored)) {
      const service = clone(ServiceSchema, stored);
      followLabels(tx, service, now);
      tx.update('service', service);
    } else if (stored.scheduleStatus) {
      if (now < nextMs(stored.scheduleStatus)) return nextMs(stored.scheduleStatus);
      if (isAtRest(tx, stored)) tx.update('service', withDueRun(tx, stored, now));
      else this.#waiting.add(stored.id);
    }
    return undefined;
  }
}

function withDueRun(tx: WriteTransaction, stored: Service, now: number): Service {
  const service = clone(ServiceSchema, stored);
  // Only retries are left of it.
  if (service.scheduleStatus?.run === Run.RUNNING) noteResult(tx, service, true, now);
  if (service.scheduleStatus) beginDueRun(service, service.scheduleStatus, now);
  return service;
}
