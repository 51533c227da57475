import type { Statement } from '../../sql/engine.ts';
import type { KeptStatements } from '../../sql/thread/repetition.ts';
import { cacheKey, StatementCache, type StatementCaches } from './statement-cache.ts';

/**
 * The compiled statements with which one session repeats its concurrent transactions. The client's own statements cannot serve, because
 * the client may free them before the COMMIT. To compile a statement anew takes as long as to run it.
 */
export class RepeatedStatements implements KeptStatements {
  readonly #cache: StatementCache;
  readonly #maxTextBytes: number;

  constructor(caches: StatementCaches) {
    this.#cache = new StatementCache(caches);
    this.#maxTextBytes = caches.limits.maxTextBytes;
  }

  take(sql: Uint8Array): Statement | undefined {
    const text = cacheKey(sql, this.#maxTextBytes);
    return text === undefined ? undefined : this.#cache.take(text);
  }

  giveBack(statement: Statement): void {
    // `reset` throws when the engine has failed. `clearBindings` would call into the failed engine.
    statement.reset();
    if (statement.parameterCount > 0) statement.clearBindings();
    this.#cache.giveBack(cacheKey(statement.sql, this.#maxTextBytes), statement);
  }

  /** Forgets the statements. Closing the SQL connection frees them. */
  close(): void {
    this.#cache.close();
  }
}
