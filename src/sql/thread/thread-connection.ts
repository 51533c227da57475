import { firstKeyword } from '../../base/sql-kinds.ts';
import { endOfStatement } from '../../base/sql-statements.ts';
import type {
  DatabaseView,
  SharedVersion,
  UncommittedPages,
  WrittenPages,
} from '../../vfs/versions/database-view.ts';
import { addPlanned } from '../connection-history.ts';
import type { Connection, Prepared, Statement } from '../engine.ts';
import { RepeatedStatements } from '../repeated-statements.ts';
import type { StatementCaches } from '../statement-cache.ts';
import { isBlankFrom, keyOf } from '../statement-text.ts';
import type { KeptStatements } from './replay.ts';

/** Statements of these kinds leave nothing in a connection once their transaction has ended. */
const tracelessKinds: ReadonlySet<string> = new Set(
  'SELECT INSERT UPDATE DELETE REPLACE WITH VALUES BEGIN COMMIT END ROLLBACK SAVEPOINT RELEASE'.split(
    ' ',
  ),
);

const semicolon = 0x3b;

/** A connection of an SQL thread, with its view of the database and its compiled statements. */
export class ThreadConnection implements KeptStatements {
  readonly view: DatabaseView;
  readonly connection: Connection;
  readonly #statements: RepeatedStatements;
  /** The statement that was last described. Its run usually follows, whatever its size. */
  #described: Statement | undefined;
  /** The schema of the version that is shown. */
  #schema: Pick<SharedVersion, 'schemaCookie' | 'schemaEpoch'>;
  #isPristine = true;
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

  /** True if the connection has seen only one schema, and has run only `tracelessKinds`. */
  get isPristine(): boolean {
    return this.#isPristine;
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
    this.#isPristine = false;
    this.#takeDescribed()?.finalize();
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
      addPlanned(connection.history, statement.plannedTables ?? []);
      return { statement, tail };
    }
    if (!tracelessKinds.has(firstKeyword(sql, offset))) this.forget();
    const prepared = connection.prepare(sql, offset, isRest);
    // `sqlite_stmt` must not show the statements of other sessions.
    if (prepared.statement?.introspects === true || prepared.statement?.analyzes === true)
      this.forget();
    return prepared;
  }

  /** Like `prepare`, for a statement that is only described. Return it with `keepDescribed`. */
  describe(sql: Uint8Array, isRest = false): Prepared {
    // A compiled statement learns of a new schema only when it runs.
    if (!this.#isPristine) this.forget();
    return this.prepare(sql, 0, isRest);
  }

  keepDescribed(statement: Statement): void {
    this.#cacheDescribed();
    // A statement that was cached stays so, and may be evicted at any time.
    if (this.#isPristine && !this.#statements.lends(statement)) this.#described = statement;
    else this.giveBack(statement);
  }

  take(sql: Uint8Array): Statement | undefined {
    return this.prepare(sql).statement;
  }

  giveBack(statement: Statement): void {
    if (statement.introspects === true) statement.finalize();
    else this.#statements.giveBack(statement);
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
    this.#cacheDescribed();
    return this.connection.shrink();
  }

  /** Never throws. */
  close(): void {
    this.#statements.close();
    this.connection.close();
  }

  #cached(sql: Uint8Array): Statement | undefined {
    const described = this.#described?.sql;
    const isDescribed = described?.length === sql.length && keyOf(described) === keyOf(sql);
    return isDescribed ? this.#takeDescribed() : this.#statements.take(sql);
  }

  #cacheDescribed(): void {
    const described = this.#takeDescribed();
    if (described !== undefined) this.giveBack(described);
  }

  #takeDescribed(): Statement | undefined {
    const described = this.#described;
    this.#described = undefined;
    return described;
  }

  /** The main thread may yet reject a commit, so SQLite must not rely on its pages or its schema. */
  #distrustWritten(): void {
    const { connection, view } = this;
    if (!view.hasWritten) return;
    while (connection.takeCaptured() !== undefined);
    connection.dropPageCache();
    if (view.schemaCookie === this.#schema.schemaCookie) return;
    this.#isPristine = false;
    connection.expireStatistics();
  }
}
