import { DqliteError } from '../../base/errors.ts';
import { endOfStatement } from '../../base/sql-statements.ts';
import type { Parameters } from '../../protocol/parameters.ts';
import { noParameters } from '../../protocol/parameters.ts';
import { RowDigest } from '../../protocol/row-digest.ts';
import type { Connection, Statement } from '../../sql/engine.ts';
import { isDeterministic } from '../../sql/sqlite-failures.ts';
import type { BoundText, Preconditions } from '../../sql/thread/messages.ts';
import type { Version } from '../../vfs/versions/version.ts';
import type { Stopped } from './attempt.ts';
import { ReplayBuffer } from './replay-buffer.ts';

/**
 * Notes what the client sees of each statement on the main thread, and what the statement depends on. So the statement, or its whole
 * transaction, can run again, and `sql/thread/repetition.ts` can prove that the second run is the same.
 */
export class TransactionRecord {
  /** The statements of the explicit transaction that is open on the main thread. */
  readonly buffer = new ReplayBuffer();
  /** The last transaction could not be repeated. The next one moves before its first write, when there is nothing to repeat. */
  movesEarly = false;
  /** The open transaction was rolled back, for this reason. The client has not been told yet. */
  rolledBackBy: DqliteError | undefined;
  readonly #connection: Connection;
  readonly #hasThreads: boolean;
  /** The version that the transaction saw when the running statement began. */
  #versionBefore: Version | undefined;
  #preconditions: Preconditions | undefined;
  /** The rows that the running statement has made for the client. */
  readonly #rows = new RowDigest();

  /** @param hasThreads without SQL threads only concurrent transactions run again */
  constructor(connection: Connection, hasThreads: boolean) {
    this.#connection = connection;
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
    const isCompared = end === 'part' || !this.buffer.isEmpty;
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
    const hasSentRows = statement.readOnly && this.#rows.seen.rowCount > 0;
    const hasYielded = statement.readOnly && error.code === 'rowsYielded';
    if (isDeterministic(error)) this.#remember(statement, parameters, wantsRows, error.message);
    else if (hasYielded) this.#remember(statement, parameters, false, undefined, true);
    else if (hasSentRows) this.ran(statement, parameters, true);
  }

  /** The compiler has refused the first statement of this text. That tells a concurrent transaction something of its schema. */
  failedToCompile(sql: Uint8Array, error: unknown): void {
    const connection = this.#connection;
    if (!isDeterministic(error) || connection.concurrent === undefined) return;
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
    this.buffer.add(text, false);
  }

  /** No transaction is open on the main thread any more. */
  end(): void {
    this.buffer.clear();
    this.#connection.endConcurrent();
  }

  #mayRepeat(): boolean {
    return this.#hasThreads || this.#connection.concurrent !== undefined;
  }

  #preconditionsOf(statement: Statement, runsOn: Connection): Preconditions | undefined {
    const { connectionBound, controls, readOnly, volatile } = statement;
    const inTransaction = !this.buffer.isEmpty;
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
    const { buffer } = this;
    if (preconditions === undefined || connection.autocommit) return;
    const { controls, hasLongSteps, readOnly, repeats, table } = statement;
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
    if (isCheck && connection.concurrent === undefined) return;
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
