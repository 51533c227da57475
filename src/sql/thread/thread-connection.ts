import { endOfStatement } from '../../base/sql-statements.ts';
import type {
  DatabaseView,
  SharedVersion,
  UncommittedPages,
  WrittenPages,
} from '../../vfs/versions/database-view.ts';
import { addPlanned } from '../connection-session.ts';
import type { Connection, Prepared, Statement } from '../engine.ts';
import { RepeatedStatements, resetAndClear } from '../repeated-statements.ts';
import type { KeptStatements } from '../replay.ts';
import { isTraceless, type StatementCaches } from '../statement-cache.ts';
import { isBlankFrom } from '../statement-text.ts';

const semicolon = 0x3b;

/** A connection of an SQL thread, with its view of the database and its compiled statements. */
export class ThreadConnection implements KeptStatements {
  readonly view: DatabaseView;
  readonly connection: Connection;
  readonly #statements: RepeatedStatements;
  /**
   * The statement that was compiled last. It stays outside the cache, so that even one that is too
   * large for the cache is compiled once, and then described and run any number of times.
   */
  #latest: Statement | undefined;
  /** The schema of the version that is shown. */
  #schema: Pick<SharedVersion, 'schemaCookie' | 'schemaEpoch'>;
  #showsUncommitted = false;

  constructor(
    view: DatabaseView,
    connection: Connection,
    version: SharedVersion,
    caches: StatementCaches,
  ) {
    this.view = view;
    this.connection = connection;
    this.#schema = version;
    this.#statements = new RepeatedStatements(caches);
  }

  /** Sets the version that the next transaction starts on. */
  show(version: SharedVersion): void {
    const { schemaCookie, schemaEpoch } = this.#schema;
    if (version.schemaCookie !== schemaCookie || version.schemaEpoch !== schemaEpoch) this.forget();
    this.#schema = version;
    this.view.show(version);
  }

  /** Shows the changes of a transaction that is open on another connection, until `reset`. */
  showUncommitted(uncommitted: UncommittedPages | undefined): void {
    this.#showsUncommitted = uncommitted !== undefined;
    this.view.overlay(uncommitted);
    this.connection.dropPageCache();
  }

  /** Frees the compiled statements, because something may have changed what their SQL means. */
  forget(): void {
    this.connection.isPristine = false;
    this.#takeLatest()?.finalize();
    this.#statements.clear();
  }

  /**
   * Like `Connection.prepare`, but reuses compiled statements. Return the statement with `giveBack`.
   * @param sql must never change
   */
  prepare(sql: Uint8Array, offset = 0, isRest = false): Prepared {
    const { connection } = this;
    const first = sql.indexOf(semicolon, offset);
    const mayEndEarly = first >= 0 && first < sql.length - 1;
    const tail = (mayEndEarly ? endOfStatement(sql, offset) : undefined) ?? sql.length;
    // Compiling the first statement of a script checks the limits for all of it.
    const checksRest = offset === 0 && !isRest && !isBlankFrom(sql, tail);
    const text = tail - offset === sql.length ? sql : sql.subarray(offset, tail);
    const statement = checksRest ? undefined : this.#cached(text);
    if (statement !== undefined) {
      addPlanned(connection.session, statement.plannedTables ?? []);
      return { statement, tail };
    }
    if (!isTraceless(sql, offset)) this.forget();
    const prepared = connection.prepare(sql, offset, isRest);
    // `sqlite_stmt` must not show the statements of other sessions.
    if (prepared.statement?.introspects === true || prepared.statement?.analyzes === true)
      this.forget();
    return prepared;
  }

  /** Like `prepare`, for a statement that is only described. */
  describe(sql: Uint8Array, isRest = false): Prepared {
    // A compiled statement learns of a new schema only when it runs.
    if (!this.connection.isPristine) this.forget();
    return this.prepare(sql, 0, isRest);
  }

  take(sql: Uint8Array): Statement | undefined {
    return this.prepare(sql).statement;
  }

  giveBack(statement: Statement): void {
    if (statement.introspects === true) statement.finalize();
    // Only a pristine connection is known to have compiled nothing that must not be kept.
    else if (
      this.#statements.lends(statement) ||
      !(this.connection.isPristine || isTraceless(statement.sql))
    )
      this.#statements.giveBack(statement);
    else {
      this.#cacheLatest();
      resetAndClear(statement);
      this.#latest = statement;
    }
  }

  /** Returns the transactions that the connection has committed. */
  takeWritten(): WrittenPages | undefined {
    this.#distrustWritten();
    return this.view.takeWritten();
  }

  /** Rolls back, and discards what has not been taken with `takeWritten`. */
  reset(): void {
    const { connection, view } = this;
    // The main thread no longer pins the version from which a rollback may read a page.
    if (!connection.autocommit) connection.dropPageCache();
    connection.abandon('transaction');
    connection.trackPages(undefined);
    if (this.#showsUncommitted) this.showUncommitted(undefined);
    this.#distrustWritten();
    view.dropWritten();
  }

  /** Frees what an idle connection can do without, and returns the size of its schema. */
  shrink(): number {
    this.#cacheLatest();
    return this.connection.shrink();
  }

  /** Never throws. */
  close(): void {
    this.#statements.close();
    this.connection.close();
  }

  #cached(sql: Uint8Array): Statement | undefined {
    const latest = this.#latest?.sql;
    const isLatest = latest?.length === sql.length && Buffer.compare(latest, sql) === 0;
    return isLatest ? this.#takeLatest() : this.#statements.take(sql);
  }

  #cacheLatest(): void {
    const latest = this.#takeLatest();
    if (latest !== undefined) this.#statements.giveBack(latest);
  }

  #takeLatest(): Statement | undefined {
    const latest = this.#latest;
    this.#latest = undefined;
    return latest;
  }

  /** The main thread may yet reject a commit, so SQLite must not rely on its pages or its schema. */
  #distrustWritten(): void {
    const { connection, view } = this;
    if (!view.hasWritten) return;
    while (connection.takeCaptured() !== undefined);
    connection.dropPageCache();
    if (view.schemaCookie === this.#schema.schemaCookie) return;
    connection.isPristine = false;
    connection.expireStatistics();
  }
}
