import { DqliteError } from '../base/errors.ts';
import type { RowDigest } from '../protocol/row-digest.ts';
import { type RowFormat, RowWriter } from '../protocol/row-writer.ts';
import type { Writer } from '../protocol/words.ts';
import { type Connection, isWrite, type Statement } from './engine.ts';
import { Savepoint } from './savepoint.ts';

/** Chooses the digest to which a message of rows is added, if any. */
export interface Digests {
  digestFor(isLast: boolean): RowDigest | undefined;
}

/**
 * One execution of a bound statement. The main thread, SQL threads and replays all step and encode
 * through this class, so the same data gives the same bytes wherever a statement runs.
 */
export class Run {
  readonly statement: Statement;
  /** The number of rows that have been encoded. The caller may reset it. */
  rowCount = 0;
  /** True once the last message has been encoded. */
  isDone = false;
  readonly #to: Writer;
  readonly #format: RowFormat;
  readonly #digests: Digests | undefined;
  #rows: RowWriter | undefined;
  /** The result of the last step, or undefined if its row has been encoded. */
  #hasRow: boolean | undefined;

  constructor(statement: Statement, to: Writer, format: RowFormat, digests?: Digests) {
    this.statement = statement;
    this.#to = to;
    this.#format = format;
    this.#digests = digests;
  }

  /**
   * Takes the first step, which determines the snapshot and the columns. Returns true if there is a
   * row.
   */
  start(): boolean {
    const { statement } = this;
    this.#hasRow = statement.step();
    // PRAGMA incremental_vacuum yields a row without columns for every page, which no message can hold.
    while (this.#hasRow && statement.columnCount === 0) this.#hasRow = statement.step();
    return this.#hasRow;
  }

  /**
   * Encodes the next message, and returns its number of rows. If a step fails, nothing of that
   * message remains.
   */
  encode(): number {
    this.#rows ??= new RowWriter(this.#to, this.statement, this.#format);
    const rows = this.#rows;
    rows.begin();
    try {
      this.isDone = this.#hasRow === false || rows.rows(this.#hasRow === true) === 'done';
    } catch (error) {
      rows.discard();
      throw error;
    }
    this.#hasRow = undefined;
    this.rowCount += rows.rowCount;
    rows.end(this.isDone ? 'done' : 'part', this.#digests?.digestFor(this.isDone));
    return rows.rowCount;
  }

  /** Encodes and discards the messages with the first `rowCount` rows, for the sake of their digest. */
  skip(rowCount: number): void {
    const { length } = this.#to;
    while (!this.isDone && this.rowCount < rowCount) {
      this.encode();
      this.#to.truncate(length);
    }
    this.rowCount = 0;
  }

  /**
   * Runs the whole statement. One without columns encodes no message.
   * @param maxRowsBytes undefined if the client has not asked for rows
   * @throws DqliteError `rowsYielded`, `returningTooLarge`, or SQLite's error
   */
  complete(maxRowsBytes: number | undefined): void {
    const { statement } = this;
    let isRejected = true;
    try {
      if (maxRowsBytes === undefined) {
        if (statement.step() && !statement.confirms) throw DqliteError.of('rowsYielded');
      } else if (this.start() || statement.columnCount > 0) {
        for (this.encode(); !this.isDone; this.encode())
          if (this.#to.length > maxRowsBytes) throw DqliteError.of('returningTooLarge');
      }
      isRejected = false;
    } finally {
      statement.reset(isRejected);
    }
  }
}

/**
 * Calls `work`, which must run and reset the statement. The server may reject the rows of a write
 * after it has written. Outside a transaction, the commit hook then rolls it back. Inside one, that
 * takes a savepoint, which a replay needs too, since it makes FTS5 flush its changes.
 */
export function undoably(connection: Connection, statement: Statement, work: () => void): void {
  const hasRows = statement.columnCount > 0 || statement.mayGainColumn === true;
  if (hasRows && isWrite(statement) && !connection.autocommit) Savepoint.of(connection).run(work);
  else work();
}
