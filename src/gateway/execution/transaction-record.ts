import { DqliteError } from '../../base/errors.ts';
import { endOfStatement } from '../../base/sql-statements.ts';
import type { Parameters } from '../../protocol/parameters.ts';
import { noParameters } from '../../protocol/parameters.ts';
import { RowDigest } from '../../protocol/row-digest.ts';
import { type Connection, isWrite, type Statement } from '../../sql/engine.ts';
import { isDeterministic, isIndependentOfData } from '../../sql/sqlite-failures.ts';
import type { BoundText, Preconditions } from '../../sql/thread/messages.ts';
import type { Version } from '../../vfs/versions/version.ts';
import type { Stopped } from './attempt.ts';
import type { Transaction } from './transaction.ts';

/**
 * Notes what the client sees of each statement on the main thread, and what the statement depends on. So the statement, or its whole
 * transaction, can run again, and `sql/thread/repetition.ts` can prove that the second run is the same.
 */
export class TransactionRecord {
  readonly #connection: Connection;
  readonly #transaction: Transaction;
  readonly #hasThreads: boolean;
  /** The version that the transaction saw when the running statement began. */
  #versionBefore: Version | undefined;
  #preconditions: Preconditions | undefined;
  /** The rows that the running statement has made for the client. */
  readonly #rows = new RowDigest();

  /** @param hasThreads without SQL threads only concurrent transactions run again */
  constructor(connection: Connection, transaction: Transaction, hasThreads: boolean) {
    this.#connection = connection;
    this.#transaction = transaction;
    this.#hasThreads = hasThreads;
  }

  /** A statement begins to run on this connection. */
  begin(statement: Statement, runsOn: Connection): void {
    this.#rows.reset();
    this.#versionBefore = this.#connection.version;
    this.#preconditions = this.#mayRepeat() ? this.#preconditionsOf(statement, runsOn) : undefined;
  }

  /** The running statement ends, or lets other sessions run. */
  rest(runsOn: Connection): void {
    if (this.#preconditions?.seed !== undefined) runsOn.releaseSeed();
  }

  /** The digest for a message with rows. Undefined: nothing will be compared with this message. */
  digestFor(end: 'part' | 'done'): RowDigest | undefined {
    const isCompared = end === 'part' || this.#transaction.isOpen;
    return isCompared && this.#mayRepeat() ? this.#rows : undefined;
  }

  /** An SQL thread has sent these messages for the statement that has begun last. */
  addRows(bytes: Uint8Array, rowCount: number, isLast: boolean): void {
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    this.#rows.add(view, 0, bytes.length, rowCount, isLast);
  }

  /** The main thread gives up the running statement. */
  stopped(text: BoundText): Stopped {
    const { autocommit, version } = this.#connection;
    const { seen } = this.#rows;
    return {
      text,
      preconditions: this.#preconditions,
      sentRows: seen.rowCount > 0 ? seen : undefined,
      version: autocommit ? this.#versionBefore : version,
    };
  }

  /** The statement has run to its end, or until the client wanted no more rows. */
  ran(statement: Statement, parameters: Parameters, wantsRows: boolean): void {
    this.#remember(statement, parameters, wantsRows, undefined);
  }

  /**
   * A step of the statement has failed. The client learns something from the error, and a write may have left a part of its
   * changes (ON CONFLICT FAIL). A statement that has failed for a lock, a limit or its parameters has left nothing, and must not
   * run again: it might succeed.
   */
  failed(statement: Statement, parameters: Parameters, wantsRows: boolean, error: unknown): void {
    if (!(error instanceof DqliteError)) return;
    const isRead = !isWrite(statement);
    if (isDeterministic(error)) this.#remember(statement, parameters, wantsRows, error.message);
    else if (isRead && error.code === 'rowsYielded') {
      this.#remember(statement, parameters, false, undefined, true);
    } else {
      if (isRead && this.#rows.seen.rowCount > 0) this.ran(statement, parameters, true);
      this.#sawUnrepeatable(error);
    }
  }

  /** The compiler has refused the first statement of this text. That tells a concurrent transaction something of its schema. */
  failedToCompile(sql: Uint8Array, error: DqliteError): void {
    if (!this.#isConcurrent()) return;
    const connection = this.#connection;
    // The compiler may have used a cached schema, without reading the page that has its version.
    connection.concurrent?.version();
    connection.touched?.add(1);
    if (!isDeterministic(error)) {
      this.#sawUnrepeatable(error);
      return;
    }
    const text = {
      sql: new Uint8Array(sql.subarray(0, endOfStatement(sql))),
      ...noParameters,
      preconditions: {
        seed: undefined,
        counts: connection.counts(),
        settings: connection.settings,
      },
      outcome: { rows: undefined, counts: undefined, failure: error.message },
      table: undefined,
      hasLongSteps: false,
      isCheck: true,
    };
    this.#transaction.replay.add(text, false);
  }

  /** An error that cannot be replayed may still have told a concurrent transaction something about its data. */
  #sawUnrepeatable(error: DqliteError): void {
    if (!isIndependentOfData(error)) this.#transaction.limitValidation('none');
  }

  #isConcurrent(): boolean {
    return this.#transaction.state.kind === 'concurrent';
  }

  #mayRepeat(): boolean {
    return this.#hasThreads || this.#isConcurrent();
  }

  #preconditionsOf(statement: Statement, runsOn: Connection): Preconditions | undefined {
    const { connectionBound, controls, volatile } = statement;
    const readOnly = !isWrite(statement);
    const inTransaction = this.#transaction.isOpen;
    const isPlainRead = readOnly && !(inTransaction || controls || connectionBound || volatile);
    if (isPlainRead) return undefined;
    // The client sees results before a move only in a transaction, and as the first rows of a read. Default values can be
    // random, too, which `volatile` does not tell.
    const isSeen = !controls && (inTransaction || (readOnly && volatile));
    return {
      seed: isSeen ? runsOn.fixSeed() : undefined,
      counts: this.#connection.counts(),
      settings: this.#connection.settings,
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
    const connection = this.#connection;
    const buffer = this.#transaction.replay;
    if (preconditions === undefined || connection.autocommit) return;
    const { controls, hasLongSteps, repeats, table } = statement;
    const readOnly = !isWrite(statement);
    const hasColumns = statement.columnCount > 0;
    const rows = wantsRows && hasColumns ? this.#rows.seen : undefined;
    const isRead = readOnly && hasColumns;
    const isSeen =
      failure !== undefined || (rows !== undefined && (rows.isWhole || rows.rowCount > 0));
    const hasRow =
      isRead && !wantsRows && !statement.confirms && failure === undefined ? yielded : undefined;
    if (isRead ? !isSeen && hasRow === undefined : !repeats) return;
    // Without a version, a failed statement has found nothing in the database. It would see a later version the second time.
    const hasNoVersion = connection.version === undefined && !connection.hasTemporary;
    const isCheck =
      (isRead && !(isSeen && repeats && buffer.hasWritten)) ||
      (failure !== undefined && hasNoVersion);
    if (isCheck && !this.#isConcurrent()) return;
    const counts = isRead ? undefined : connection.counts();
    const text = {
      sql: statement.sql,
      types: buffer.copyOf(types),
      values: buffer.copyOf(values),
      preconditions,
      outcome: { rows, counts, hasRow, failure },
      table,
      hasLongSteps,
      isCheck,
    };
    buffer.add(text, !readOnly && !controls);
  }
}
