/** Lets the steps that plan a deployment share their lists, which are read together at the beginning. */
import type {
  CallOptions,
  EngineClient,
  ListRoutes,
  ObjectRoutes,
  PostOptions,
  PostRoutes,
  Reply,
} from '../../base/engine-api/index.ts';

/** These requests change nothing. */
const checks = ['/skein/stacks/check', '/skein/volumes/check', '/skein/volumes/paths'];
/** A change to one of these leaves the other lists as they are. */
const ownList = /^(?:\/skein)?(\/(?:networks|secrets|configs))\//;
/** Services often share an image. */
const ofImage = '/distribution/';

/**
 * Answers a repeated read from memory, until this client changes something. It misses what others change meanwhile, so
 * nothing may be removed because of its answers, and nothing may wait for them to change.
 */
export class ReadAhead implements EngineClient {
  readonly #client: EngineClient;
  /** By path and options. BOUNDED by the steps and images of one deployment. */
  readonly #answers = new Map<string, Promise<unknown>>();

  constructor(client: EngineClient) {
    this.#client = client;
  }

  /** Does not wait for these reads. The step that repeats one gets its answer or its error. */
  begin(reads: readonly (Promise<unknown> | false)[]): void {
    void Promise.allSettled(reads);
  }

  version(): Promise<string> {
    return this.#client.version();
  }

  get<Path extends keyof ObjectRoutes>(path: Path, options?: CallOptions<never>): Promise<ObjectRoutes[Path]> {
    const read = () => this.#client.get(path, options);
    return path.startsWith(ofImage) ? this.#remember(path, options, read) : read();
  }

  list<Path extends keyof ListRoutes>(path: Path, options?: CallOptions<never>): Promise<ListRoutes[Path][]> {
    return this.#remember(path, options, () => this.#client.list(path, options));
  }

  post<Path extends keyof PostRoutes>(path: Path, options?: PostOptions<Path>): Promise<PostRoutes[Path]['answer']> {
    return this.#client.post(path, options).finally(() => this.#forget('POST', path));
  }

  send<Path extends keyof PostRoutes>(path: Path, options?: PostOptions<Path>): Promise<void> {
    return this.#client.send(path, options).finally(() => this.#forget('POST', path));
  }

  text(method: string, path: string, options?: CallOptions): Promise<string> {
    return this.#client.text(method, path, options).finally(() => this.#forget(method, path));
  }

  call(method: string, path: string, options?: CallOptions): Promise<Reply> {
    return this.#client.call(method, path, options).finally(() => this.#forget(method, path));
  }

  async #remember<Answer>(
    path: string,
    options: CallOptions | undefined,
    read: () => Promise<Answer>,
  ): Promise<Answer> {
    const key = `${path} ${JSON.stringify([options?.query, options?.headers])}`;
    const answer = this.#answers.get(key) ?? read();
    this.#answers.set(key, answer);
    // Callers sort their lists.
    return structuredClone((await answer) as Answer);
  }

  #forget(method: string, path: string): void {
    if (method === 'GET' || checks.includes(path)) return;
    const prefix = ownList.exec(path)?.[1] ?? '';
    for (const key of this.#answers.keys()) if (key.startsWith(prefix)) this.#answers.delete(key);
  }
}
