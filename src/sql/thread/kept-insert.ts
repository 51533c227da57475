import { firstKeyword } from '../../base/sql-kinds.ts';
import type { Statement } from '../engine.ts';

/**
 * Keeps the last statement of an open transaction compiled, if it is an INSERT with parameters. A bulk load repeats one such statement, and
 * compiling it takes as long as running it. Only the very next statement can take it, so nothing has changed the connection in between.
 */
export class KeptInsert {
  #kept: { readonly sql: Buffer; readonly statement: Statement } | undefined;

  /** Takes a statement that has run without a failure, and was reset. Frees it unless it is worth keeping. @param text its request */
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

  /** Call this before every statement. Returns the kept one if it has this text. */
  take(text: Uint8Array): Statement | undefined {
    const kept = this.#kept;
    this.#kept = undefined;
    if (kept?.sql.equals(text) === true) return kept.statement;
    kept?.statement.finalize();
    return undefined;
  }

  /** The connection is closed, with all its statements. */
  forget(): void {
    this.#kept = undefined;
  }
}
