import type { Statement } from './engine.ts';
import type { KeptStatements } from './replay.ts';
import { StatementCache, type StatementCaches } from './statement-cache.ts';
import { keyOf } from './statement-text.ts';

/**
 * Caches the statements that a session uses to replay its concurrent transactions, since compiling
 * a statement takes as long as running it. The client's own statements cannot be reused, because
 * the client may finalize them before the COMMIT.
 */
export class RepeatedStatements implements KeptStatements {
  readonly #cache: StatementCache;

  constructor(caches: StatementCaches) {
    this.#cache = new StatementCache(caches);
  }

  take(sql: Uint8Array): Statement | undefined {
    return this.#cache.take(keyOf(sql));
  }

  giveBack(statement: Statement): void {
    resetAndClear(statement);
    this.#cache.giveBack(keyOf(statement.sql), statement);
  }

  lends(statement: Statement): boolean {
    return this.#cache.lends(statement);
  }

  has(statement: Statement): boolean {
    return this.#cache.has(statement);
  }

  /** Finalizes the cached statements. */
  clear(): void {
    this.#cache.clear();
  }

  /** Drops the cached statements. They are freed when the SQL connection closes. */
  close(): void {
    this.#cache.close();
  }
}

/** Readies a statement for reuse, and frees its parameters. */
export function resetAndClear(statement: Statement): void {
  // Call `reset` before `clearBindings`. If the engine has failed, `reset` detects that and
  // throws, whereas `clearBindings` would call into the failed engine.
  statement.reset();
  if (statement.parameterCount > 0) statement.clearBindings();
}
