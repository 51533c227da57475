import type { Connection, Statement } from './engine.ts';
import { isFailedConstraint } from './sqlite-failures.ts';

const savepoints = new WeakMap<Connection, Savepoint>();

/** Wraps a write of an open transaction in a savepoint, so that it can be undone alone. */
export class Savepoint {
  readonly #connection: Connection;
  readonly #statements = new Map<string, Statement>();

  private constructor(connection: Connection) {
    this.#connection = connection;
  }

  /** Returns the connection's one instance, whose statements live as long as the connection. */
  static of(connection: Connection): Savepoint {
    const savepoint = savepoints.get(connection) ?? new Savepoint(connection);
    savepoints.set(connection, savepoint);
    return savepoint;
  }

  /** Call this before the connection's statements are finalized, if it stays open. */
  static forget(connection: Connection): void {
    savepoints.delete(connection);
  }

  /**
   * Runs `work`, keeping its changes if it returns and undoing them if it throws. The exception is
   * a constraint violation: any changes that SQLite has kept are left in place, because ON CONFLICT
   * FAIL must preserve the earlier rows. All statements must have been reset.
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
    // After some errors, SQLite has already rolled back everything, including the savepoint.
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
    const connection = this.#connection;
    let statement = this.#statements.get(sql);
    if (statement === undefined) {
      statement = connection.prepare(Buffer.from(sql)).statement;
      if (statement === undefined) return;
      this.#statements.set(sql, statement);
    }
    // A savepoint makes FTS5 flush its index, and those writes would replace the client's count.
    const changes = connection.changes();
    try {
      statement.step();
    } finally {
      statement.reset();
    }
    if (connection.changes() !== changes) connection.setCounts({ ...connection.counts(), changes });
  }
}
