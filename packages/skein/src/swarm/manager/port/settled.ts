import type { Interceptor } from '@connectrpc/connect';
import type { Store } from '../../store/index.ts';

/**
 * @returns the interceptor that holds back each answer, and each message of a stream, until everything that it may depend on
 * is safe. Without it, a node could act on a commit that a new leader does not know.
 */
export function settledAnswers(store: Store): Interceptor {
  return (next) => async (request) => {
    const since = store.losses;
    try {
      const response = await next(request);
      if (response.stream) return { ...response, message: settledMessages(store, since, response.message) };
      await store.settled(since);
      return response;
    } catch (error) {
      // An error may depend on the store as well.
      await store.settled(since);
      throw error;
    }
  };
}

async function* settledMessages<T>(store: Store, since: number, messages: AsyncIterable<T>): AsyncGenerator<T> {
  try {
    for await (const message of messages) {
      await store.settled(since);
      yield message;
    }
  } catch (error) {
    await store.settled(since);
    throw error;
  }
}
