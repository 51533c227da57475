import { ClientError } from '../wire/client-error.ts';
import { errorOfSignal } from '../wire/deadline.ts';
import type { SubscriptionOptions } from './options.ts';
import type { Source } from './subscription.ts';

/** Tracks the active subscriptions of a client. */
export class Subscriptions {
  readonly #source: Omit<Source, 'database' | 'signal'>;
  readonly #running = new Set<AbortController>();
  #isClosed = false;

  constructor(source: Omit<Source, 'database' | 'signal'>) {
    this.#source = source;
  }

  /**
   * Yields the items of `produce`, which is not called until iteration starts. Iteration ends
   * without an error when the database is closed.
   */
  start<T>(
    database: string,
    options: SubscriptionOptions,
    produce: (source: Source) => AsyncIterable<T>,
  ): AsyncGenerator<T, void> {
    const ending = new AbortController();
    const items = this.#run(database, options, ending, produce);
    const finish = items.return.bind(items);
    // Abort first, because a generator's `return` waits for the pending item, which may never
    // arrive.
    items.return = (value) => {
      ending.abort();
      return finish(value);
    };
    return items;
  }

  close(): void {
    this.#isClosed = true;
    for (const ending of this.#running) ending.abort();
  }

  async *#run<T>(
    database: string,
    { signal, timeoutMs = this.#source.timeoutMs }: SubscriptionOptions,
    ending: AbortController,
    produce: (source: Source) => AsyncIterable<T>,
  ): AsyncGenerator<T, void> {
    if (this.#isClosed) throw new ClientError('misuse', 'the database is closed');
    const abort = (): void => ending.abort();
    signal?.addEventListener('abort', abort);
    this.#running.add(ending);
    try {
      signal?.throwIfAborted();
      yield* produce({ ...this.#source, database, signal: ending.signal, timeoutMs });
    } catch (error) {
      if (signal?.aborted === true) throw errorOfSignal(signal);
      if (!ending.signal.aborted) throw error;
    } finally {
      signal?.removeEventListener('abort', abort);
      this.#running.delete(ending);
      abort();
    }
  }
}
