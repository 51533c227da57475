import { firstKeyword } from '../../base/sql-kinds.ts';
import type { Statement } from '../engine.ts';

/**
 * Caches the last statement of an open transaction if it is a parameterized INSERT. A bulk load
 * repeats one such statement, and compiling it takes as long as running it. Only the very next
 * statement can reuse it, so the connection cannot have changed in between.
 */
export class KeptInsert {
  #kept: { readonly sql: Buffer; readonly statement: Statement } | undefined;

  /**
   * Takes ownership of a statement that has succeeded and been reset, and either caches or
   * finalizes it.
   * @param text the SQL of the request
   */
  offer(statement: Statement, text: Uint8Array): void {
    const isInsert =
      statement.parameterCount > 0 &&
      statement.columnCount === 0 &&
      firstKeyword(text) === 'INSERT';
    const sql = isInsert ? Buffer.from(statement.sql) : undefined;
    if (sql?.equals(text) !== true) {
      statement.finalize();
      return;
    }
    statement.clearBindings();
    this.#kept = { sql, statement };
  }

  /**
   * Returns the cached statement if it matches `text`, and finalizes it otherwise. Call this before
   * every statement.
   */
  take(text: Uint8Array): Statement | undefined {
    const kept = this.#kept;
    this.#kept = undefined;
    if (kept?.sql.equals(text) === true) return kept.statement;
    kept?.statement.finalize();
    return undefined;
  }

  /** Drops the cached statement when its transaction is rolled back. */
  forget(isEngineBroken: boolean): void {
    if (!isEngineBroken) this.#kept?.statement.finalize();
    this.#kept = undefined;
  }
}
