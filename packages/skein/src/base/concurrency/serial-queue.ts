import { SkeinError } from '../errors.ts';

/** A longer queue means that something is stuck. */
const maximumLength = 4096;

/** Runs actions one after the other. */
export class SerialQueue {
  readonly #subject: string;
  readonly #pause: (() => Promise<void>) | undefined;
  #length = 0;
  #tail: Promise<void> = Promise.resolve();

  /**
   * @param subject the object of the actions, for the error of a full queue.
   * @param pause awaited before each action, so that synchronous actions do not hold up the process.
   */
  constructor(subject: string, pause?: () => Promise<void>) {
    this.#subject = subject;
    this.#pause = pause;
  }

  get isEmpty(): boolean {
    return this.#length === 0;
  }

  /**
   * Runs the action after all earlier ones, even if they failed. The caller gets its result or error.
   * @throws SkeinError ResourceExhausted if the queue is full.
   */
  run<T>(action: () => Promise<T> | T): Promise<T> {
    if (this.#length >= maximumLength) {
      const message = `too many operations on ${this.#subject}: ${this.#length} are waiting`;
      return Promise.reject(new SkeinError('ResourceExhausted', message));
    }
    this.#length++;
    const result = (this.#pause ? this.#tail.then(this.#pause) : this.#tail).then(() => action());
    const ended = (): void => void this.#length--;
    this.#tail = result.then(ended, ended);
    return result;
  }

  /** Resolves when all current actions have finished. */
  settled(): Promise<void> {
    return this.#tail;
  }
}

/** A `SerialQueue` for each key. Different keys run in parallel. */
export class KeyedQueue {
  /** BOUNDED by the keys in use. */
  readonly #queues = new Map<string, SerialQueue>();

  run<T>(key: string, action: () => Promise<T>): Promise<T> {
    const queue = this.#queues.getOrInsertComputed(key, () => new SerialQueue(key));
    const result = queue.run(action);
    void queue.settled().then(() => {
      if (this.#queues.get(key)?.isEmpty) this.#queues.delete(key);
    });
    return result;
  }

  /** Resolves when all current actions of this key, or of every key, have finished. */
  async settled(key?: string): Promise<void> {
    const queues = key === undefined ? [...this.#queues.values()] : [this.#queues.get(key)];
    await Promise.all(queues.map((queue) => queue?.settled()));
  }
}
