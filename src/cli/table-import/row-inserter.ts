import type { DatabaseConnection } from '../../../packages/client/src/internal.ts';
import { quotedName } from '../../base/sql-names.ts';
import { decodeParameters, writeParameter } from '../../protocol/parameters.ts';
import type { Value } from '../../protocol/values.ts';
import { Writer } from '../../protocol/words.ts';
import { ClientError } from '../../wire/client-error.ts';
import { maxInsertValues } from '../sql/joined-rows.ts';
import { type Chunk, type Row, shown, shownValue } from './table.ts';

/** The approximate maximum size of the values of one INSERT. */
const batchBytes = 1024 ** 2;

/** An error message shows at most this many values of a row. */
const maxShownValues = 12;

const nullValue: Value = { type: 'null' };

/** Thrown when the table rejects one of `count` rows, starting at the zero-based index `first`. */
export class RefusedRows extends Error {
  readonly first: number;
  readonly count: number;
  /** The line of the first of these rows. */
  readonly line: number;

  constructor(cause: ClientError, detail: string, first: number, count: number, line: number) {
    super(cause.message + detail, { cause });
    this.first = first;
    this.count = count;
    this.line = line;
  }
}

/** The destination of the rows. */
export interface InsertTarget {
  readonly connection: DatabaseConnection;
  readonly signal: AbortSignal | undefined;
  readonly table: string;
  readonly columns: readonly { readonly name: string; readonly hasDefault: boolean }[];
  /**
   * The batch of rows that the table rejected in the previous attempt, if any. These rows are
   * inserted one at a time, to find the offending one.
   */
  readonly suspects: RefusedRows | undefined;
}

/**
 * Inserts rows while the caller parses the next ones. A statement is sent only after the previous
 * one has succeeded, because a failure may end the transaction, and a later statement would then
 * autocommit.
 */
export class RowInserter {
  /** The number of rows received, and how many of them were actually inserted. */
  readonly counts = { read: 0, inserted: 0 };
  readonly #target: InsertTarget;
  readonly #hasDefaults: boolean;
  /** The columns that the current batch sets. */
  #columns: readonly number[];
  /** Values are encoded at once, so that their objects die young. */
  readonly #types = new Writer(16 * maxInsertValues);
  readonly #values = new Writer(2 * batchBytes);
  #rowCount = 0;
  /** The last statement, which most batches share. */
  #last: { columns: readonly number[]; rowCount: number; sql: string } | undefined;
  #firstLine: () => number = () => 0;
  #running: Promise<void> = Promise.resolve();

  constructor(target: InsertTarget) {
    this.#target = target;
    this.#hasDefaults = target.columns.some(({ hasDefault }) => hasDefault);
    this.#columns = [...target.columns.keys()];
  }

  /** @throws RefusedRows, possibly for rows from an earlier call */
  async add({ lineOf, rows }: Chunk<Row>): Promise<void> {
    for (let i = 0; i < rows.length; i++) {
      const row = rows[i] as Row;
      const columns = this.#hasDefaults ? this.#columnsOf(row) : this.#columns;
      if (columns !== this.#columns) await this.#send();
      this.#columns = columns;
      if (this.#rowCount === 0) this.#firstLine = lineOf.bind(undefined, i);
      this.#encode(row);
      if (this.#isFull()) await this.#send();
    }
  }

  #encode(row: Row): void {
    const columns = this.#columns;
    const at = this.#types.take(columns.length);
    const types = this.#types.bytes;
    for (let i = 0; i < columns.length; i++)
      types[at + i] = writeParameter(this.#values, row[columns[i] as number] ?? nullValue);
    this.#rowCount++;
    this.counts.read++;
  }

  /** Flushes the remaining rows. */
  async end(): Promise<void> {
    await this.#send();
    await this.#running;
  }

  /**
   * Resolves when no statement is in flight. Rejects with `RefusedRows` if the table rejected the
   * last statement's rows.
   */
  get idle(): Promise<void> {
    return this.#running;
  }

  /**
   * Returns the columns that the INSERT must set for a row. A column is omitted if it has a default
   * and the row has no value for it. If these are the current batch's columns, returns `#columns`
   * itself, so that the caller can compare by identity.
   */
  #columnsOf(row: Row): readonly number[] {
    const { columns } = this.#target;
    const present = this.#columns;
    if (
      present.length === columns.length &&
      row.length === columns.length &&
      !row.includes(undefined)
    )
      return present;
    const set = [...columns.keys()].filter((i) => row[i] !== undefined || !columns[i]?.hasDefault);
    return set.length === present.length && set.every((i, at) => i === present[at]) ? present : set;
  }

  #isFull(): boolean {
    const { suspects } = this.#target;
    const { length } = this.#columns;
    const isSuspect = suspects !== undefined && this.counts.read > suspects.first;
    return (
      isSuspect ||
      length === 0 ||
      this.#types.length + length > maxInsertValues ||
      this.#values.length > batchBytes
    );
  }

  async #send(): Promise<void> {
    if (this.#rowCount === 0) return;
    const [count, firstLine] = [this.#rowCount, this.#firstLine];
    const values = { types: this.#types.takeBytes(), values: this.#values.takeBytes() };
    const first = this.counts.read - count;
    const names = this.#columns.map((i) => this.#target.columns[i]?.name ?? '');
    this.#rowCount = 0;
    const columns = this.#columns;
    if (this.#last?.columns !== columns || this.#last.rowCount !== count)
      this.#last = { columns, rowCount: count, sql: this.#statement(count) };
    await this.#running;
    const { connection, signal } = this.#target;
    this.#running = connection.execPrepared(this.#last.sql, values, signal).then(
      ({ rowsAffected }) => {
        this.counts.inserted += Number(rowsAffected);
      },
      (error: unknown) => {
        if (!isAboutRows(error)) throw error;
        const detail =
          count === 1 ? valuesAtFault(error.message, names, decodeParameters(values)) : '';
        throw new RefusedRows(error, detail, first, count, firstLine());
      },
    );
    // Avoid an unhandled rejection. The next call reports the failure.
    this.#running.catch(() => {});
  }

  #statement(rowCount: number): string {
    const { columns, table } = this.#target;
    if (this.#columns.length === 0) return `INSERT INTO ${quotedName(table)} DEFAULT VALUES`;
    const names = this.#columns.map((i) => quotedName(columns[i]?.name ?? ''));
    const row = `(${names.map(() => '?').join()})`;
    return `INSERT INTO ${quotedName(table)} (${names.join()}) VALUES ${row}${`,${row}`.repeat(rowCount - 1)}`;
  }
}

/** Formats the values of the columns that an error mentions, or else those of the whole row. */
function valuesAtFault(
  message: string,
  names: readonly string[],
  values: readonly Value[],
): string {
  const words = new Set(message.slice(message.search(/:|column/) + 1).split(/[^\p{L}\p{N}_]+/u));
  const all = names.map((name, i) => ({
    name,
    text: `${shown(name)} is ${shownValue(values[i])}`,
  }));
  const named = all.filter(({ name }) => words.has(name));
  const texts = (named.length > 0 ? named : all).slice(0, maxShownValues).map(({ text }) => text);
  return texts.length === 0 ? '' : ` (${texts.join(', ')})`;
}

/**
 * Returns true for the errors that a row's values can cause: SQLITE_ERROR (1, from a function in a
 * constraint or trigger), SQLITE_TOOBIG (18), SQLITE_CONSTRAINT (19) and SQLITE_MISMATCH (20).
 */
function isAboutRows(error: unknown): error is ClientError {
  return error instanceof ClientError && [1, 18, 19, 20].includes((error.wire ?? 0) & 0xff);
}
