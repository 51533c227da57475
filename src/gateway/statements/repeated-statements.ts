import type { Statement } from '../../sql/engine.ts';
import { keyOf } from '../../sql/statement-text.ts';
import type { KeptStatements } from '../../sql/thread/replay.ts';
import { StatementCache, type StatementCaches } from './statement-cache.ts';

/**
 * Caches the statements that a session uses to replay its concurrent transactions, since compiling
 * a statement takes as long as running it. The client's own statements cannot be reused, because
 * the client may finalize them before the COMMIT.
 */
export class RepeatedStatements implements KeptStatements {
  readonly #cache: StatementCache;
  readonly #maxTextBytes: number;

  constructor(caches: StatementCaches) {
    this.#cache = new StatementCache(caches);
    this.#maxTextBytes = caches.limits.maxTextBytes;
  }

  take(sql: Uint8Array): Statement | undefined {
    const text = this.#keyOf(sql);
    return text === undefined ? undefined : this.#cache.take(text);
  }

  giveBack(statement: Statement): void {
    // Call `reset` before `clearBindings`. If the engine has failed, `reset` detects that and
    // throws, whereas `clearBindings` would call into the failed engine.
    statement.reset();
    if (statement.parameterCount > 0) statement.clearBindings();
    this.#cache.giveBack(this.#keyOf(statement.sql), statement);
  }

  /** Drops the cached statements. They are freed when the SQL connection closes. */
  close(): void {
    this.#cache.close();
  }

  #keyOf(sql: Uint8Array): string | undefined {
    return sql.length > this.#maxTextBytes ? undefined : keyOf(sql);
  }
}
