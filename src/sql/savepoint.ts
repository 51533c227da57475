import type { Connection, Statement } from './engine.ts';
import { isFailedConstraint } from './sqlite-failures.ts';

/**
 * Makes a writing statement undoable. A statement with RETURNING may turn out to be refused after it has written; outside
 * of a transaction SQLite would commit what it wrote.
 */
export class Savepoint {
  readonly #connection: Connection;
  readonly #statements = new Map<string, Statement>();

  constructor(connection: Connection) {
    this.#connection = connection;
  }

  /**
   * Runs `work`. What it wrote stays when it returns, and is undone when it throws. After a failed constraint SQLite has decided
   * that itself: ON CONFLICT FAIL keeps the earlier rows. All statements must be reset.
   */
  run<T>(work: () => T): T {
    this.#run('SAVEPOINT dqlited');
    let result: T;
    try {
      result = work();
    } catch (error) {
      if (isFailedConstraint(error)) this.#keep();
      else this.#undo();
      throw error;
    }
    this.#keep();
    return result;
  }

  #keep(): void {
    // After some errors SQLite has already rolled back everything, the savepoint too.
    if (this.#connection.autocommit) return;
    try {
      this.#run('RELEASE dqlited');
    } catch (error) {
      this.#undo();
      throw error;
    }
  }

  #undo(): void {
    if (this.#connection.autocommit) return;
    this.#run('ROLLBACK TO dqlited');
    this.#run('RELEASE dqlited');
  }

  #run(sql: string): void {
    let statement = this.#statements.get(sql);
    if (statement === undefined) {
      statement = this.#connection.prepare(Buffer.from(sql)).statement;
      if (statement === undefined) return;
      this.#statements.set(sql, statement);
    }
    try {
      statement.step();
    } finally {
      statement.reset();
    }
  }
}
