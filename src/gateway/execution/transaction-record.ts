import { DqliteError } from '../../base/errors.ts';
import { endOfStatement } from '../../base/sql-statements.ts';
import type { Parameters } from '../../protocol/parameters.ts';
import { noParameters } from '../../protocol/parameters.ts';
import { RowDigest } from '../../protocol/row-digest.ts';
import { type Connection, mayWrite, type Statement } from '../../sql/engine.ts';
import type { Digests } from '../../sql/run.ts';
import { isDeterministic, isIndependentOfData } from '../../sql/sqlite-failures.ts';
import type { BoundText } from '../../sql/statement-source.ts';
import type { Preconditions, RecordedStatement, Rows } from '../../sql/thread/messages.ts';
import type { Version } from '../../vfs/versions/version.ts';
import type { Stopped } from './attempt.ts';
import type { Obstacle } from './placement.ts';
import type { Transaction } from './transaction.ts';

/**
 * Records the inputs of each statement on the main thread and the results that the client saw. This
 * allows the statement, or its whole transaction, to be replayed, and lets
 * `sql/replay.ts` verify that the replay produces the same results.
 */
export class TransactionRecord implements Digests {
  readonly #connection: Connection;
  readonly #transaction: Transaction;
  /** The transaction's snapshot at the time the current statement started. */
  #versionBefore: Version | undefined;
  #preconditions: Preconditions | undefined;
  /** A digest of the rows that the current statement has produced for the client. */
  readonly #rows = new RowDigest();

  constructor(connection: Connection, transaction: Transaction) {
    this.#connection = connection;
    this.#transaction = transaction;
  }

  /** Called when a statement starts running on the connection `runsOn`. */
  begin(statement: Statement, runsOn: Connection): void {
    this.#rows.reset();
    this.#versionBefore = this.#connection.version;
    this.#preconditions = this.#preconditionsOf(statement, runsOn);
  }

  /** Called when the current statement finishes or yields to other sessions. */
  suspend(runsOn: Connection): void {
    if (this.#preconditions?.seed !== undefined) runsOn.releaseSeed();
  }

  /** The last rows of a statement outside a transaction are never compared with those of a replay. */
  digestFor(isLast: boolean): RowDigest | undefined {
    return !isLast || this.#transaction.isOpen ? this.#rows : undefined;
  }

  /** Records row messages that an SQL thread sent for the current statement. */
  addRows({ bytes, rowCount }: Rows, isLast: boolean): void {
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    this.#rows.add(view, 0, bytes.length, rowCount, isLast);
  }

  /**
   * Captures what is needed to rerun the current statement, which the main thread is abandoning.
   */
  stopped(text: BoundText, obstacle: Obstacle): Stopped {
    const { autocommit, version } = this.#connection;
    const { seen } = this.#rows;
    return {
      text,
      obstacle,
      preconditions: this.#preconditions,
      sentRows: seen.rowCount > 0 ? seen : undefined,
      version: autocommit ? this.#versionBefore : version,
    };
  }

  /** Records a statement that ran to completion, or until the client interrupted it. */
  ran(statement: Statement, parameters: Parameters, wantsRows: boolean): void {
    this.#remember(statement, parameters, wantsRows, undefined);
  }

  /**
   * Records a statement that failed while running. It has to be replayed like any other, because
   * the error revealed information to the client, and a write may have left partial changes (ON
   * CONFLICT FAIL). The exception is a statement that failed because of a lock, a limit or its
   * parameters. It had no effect and must not be replayed, since it might succeed the second time.
   */
  failed(statement: Statement, parameters: Parameters, wantsRows: boolean, error: unknown): void {
    if (!(error instanceof DqliteError)) return;
    const isRead = !mayWrite(statement);
    if (isDeterministic(error)) this.#remember(statement, parameters, wantsRows, error.message);
    else if (isRead && error.code === 'rowsYielded') {
      this.#remember(statement, parameters, false, undefined, true);
    } else {
      if (isRead && this.#rows.seen.rowCount > 0) this.ran(statement, parameters, true);
      this.#sawUnrepeatable(error);
    }
  }

  /**
   * Records that the first statement of `sql` failed to compile. The error reveals something about
   * the schema, so it has to be validated like any other result.
   */
  failedToCompile(sql: Uint8Array, error: DqliteError): void {
    if (!this.#recordsChecks()) return;
    const connection = this.#connection;
    // Record a dependency on page 1, which holds the schema version. SQLite may have compiled
    // against a cached schema without reading that page.
    connection.concurrent?.version();
    connection.touched?.add(1);
    if (!isDeterministic(error)) {
      this.#sawUnrepeatable(error);
      return;
    }
    this.#add({
      sql: new Uint8Array(sql.subarray(0, endOfStatement(sql))),
      ...noParameters,
      preconditions: this.#present(),
      outcome: { rows: undefined, counts: undefined, failure: error.message },
      table: undefined,
      isCheck: true,
    });
  }

  /**
   * Makes a concurrent transaction conflict if the query returns a row at this point of its replay.
   * The transaction must have read the pages that the query's result depends on.
   */
  requireNoRow({ sql, types, values }: BoundText, table: string | undefined): void {
    if (this.#transaction.open?.phase !== 'optimistic') return;
    const buffer = this.#transaction.replay;
    this.#add({
      sql,
      types: buffer.copyOf(types),
      values: buffer.copyOf(values),
      preconditions: this.#present(),
      outcome: { rows: undefined, counts: undefined, hasRow: false, failure: undefined },
      table,
      isCheck: true,
      isInternal: true,
    });
  }

  /**
   * Handles an error that a replay cannot reproduce. If the error may have revealed something about
   * the data to the client, the transaction can no longer be validated by replaying it.
   */
  #sawUnrepeatable(error: DqliteError): void {
    if (!isIndependentOfData(error)) this.#transaction.limitValidation('none');
  }

  /** Returns true if even the reads before the first write have to be recorded, for validation. */
  #recordsChecks(): boolean {
    const { open } = this.#transaction;
    return open !== undefined && (open.phase === 'optimistic' || open.validation !== 'none');
  }

  #present(): Preconditions {
    const connection = this.#connection;
    return { seed: undefined, counts: connection.counts(), settings: connection.settings };
  }

  #preconditionsOf(statement: Statement, runsOn: Connection): Preconditions | undefined {
    const { connectionBound, controls, volatile } = statement;
    const readOnly = !mayWrite(statement);
    const inTransaction = this.#transaction.isOpen;
    const isPlainRead = readOnly && !(inTransaction || controls || connectionBound || volatile);
    if (isPlainRead) return undefined;
    // If the client may see this statement's results before it is replayed, pin the random seed so
    // that the replay produces the same values. The client may see them inside a transaction, and
    // when a read streams its first rows. Inside a transaction, pin the seed even if the statement
    // is not flagged `volatile` (dependent on the clock or on random numbers), because that flag
    // misses column defaults that call random().
    const isSeen = !controls && (inTransaction || (readOnly && volatile));
    return {
      seed: isSeen ? runsOn.fixSeed() : undefined,
      counts: this.#connection.counts(),
      settings: this.#connection.settings,
      plannedTables: statement.analyzes ? [...runsOn.session.plannedTables] : undefined,
    };
  }

  #remember(
    statement: Statement,
    { types, values }: Parameters,
    wantsRows: boolean,
    failure: string | undefined,
    yielded = false,
  ): void {
    const preconditions = this.#preconditions;
    const { open } = this.#transaction;
    const connection = this.#connection;
    const buffer = this.#transaction.replay;
    if (preconditions === undefined || connection.autocommit) return;
    const { controls, repeats, table } = statement;
    const readOnly = !mayWrite(statement);
    const hasColumns = statement.columnCount > 0;
    const rows = wantsRows && hasColumns ? this.#rows.seen : undefined;
    const isRead = readOnly && hasColumns;
    const isSeen =
      failure !== undefined || (rows !== undefined && (rows.isWhole || rows.rowCount > 0));
    const hasRow =
      isRead && !wantsRows && !statement.confirms && failure === undefined ? yielded : undefined;
    if (isRead && failure === undefined) buffer.addQueried(statement.reads ?? []);
    if (isRead ? !isSeen && hasRow === undefined : !repeats) return;
    // A statement that failed before the transaction took a snapshot has read nothing from the
    // database. Replaying it could give a different result, because it would then see a later
    // version. It is therefore recorded only for validation (`isCheck`).
    const hasNoVersion = connection.version === undefined && !connection.hasTemporary;
    const isCheck =
      (isRead && !(isSeen && repeats && (open?.changes ?? 'none') !== 'none')) ||
      (failure !== undefined && hasNoVersion);
    if (isCheck && !this.#recordsChecks()) return;
    const counts = isRead ? undefined : connection.counts();
    this.#add({
      sql: statement.sql,
      types: buffer.copyOf(types),
      values: buffer.copyOf(values),
      preconditions,
      outcome: { rows, counts, hasRow, failure },
      table,
      isCheck,
    });
    if (!readOnly && !controls)
      this.#transaction.changed(statement.changesRows ? 'rows' : 'schema');
  }

  #add(text: RecordedStatement): void {
    const transaction = this.#transaction;
    transaction.replay.add(text);
    // An ordinary transaction gives up validation rather than move to an SQL thread for it.
    if (transaction.replay.isFull && transaction.open?.phase === 'reading')
      transaction.limitValidation('none');
  }
}
