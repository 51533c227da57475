import { setImmediate as nextTurn } from 'node:timers/promises';
import { quotedName } from '../../base/sql-names.ts';
import type { DatabaseConnection } from '../../client/internal.ts';
import { BatchWriter } from '../../protocol/batch.ts';
import { decodeParameters, type Parameters, writeParameter } from '../../protocol/parameters.ts';
import type { Value } from '../../protocol/values.ts';
import { Writer } from '../../protocol/words.ts';
import { ClientError } from '../../wire/client-error.ts';
import { maxInsertValues } from '../sql/joined-rows.ts';
import { RowBatches } from '../sql/row-batches.ts';
import { makeRoomFor } from './long-rows.ts';
import { type Chunk, type Row, shown, shownValue } from './table.ts';

/** The approximate maximum size of the values of one INSERT. */
const maxInsertBytes = 1024 ** 2;
/** The maximum size of a request with several INSERTs. A larger INSERT is sent on its own. */
const maxBatchBytes = 256 * 1024;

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

/** An INSERT of `count` rows, starting at the zero-based index `first`. */
interface Insert {
  readonly sql: string;
  readonly parameters: Parameters;
  readonly columns: readonly number[];
  readonly first: number;
  readonly count: number;
  readonly firstLine: () => number;
}

/**
 * Inserts rows while the caller parses the next ones. A request is sent only after the previous
 * one has succeeded, because a failure may end the transaction, and a later statement would then
 * autocommit.
 */
export class RowInserter {
  /** The number of rows received, and how many of them were actually inserted. */
  readonly counts = { read: 0, inserted: 0 };
  readonly #target: InsertTarget;
  readonly #hasDefaults: boolean;
  readonly #maxBatchBytes: number;
  readonly #batches = new RowBatches();
  /** The columns that the current INSERT sets. */
  #columns: readonly number[];
  /** Values are encoded at once, so that their objects die young. */
  readonly #types = new Writer(16 * maxInsertValues);
  readonly #values = new Writer(2 * maxInsertBytes);
  #rowCount = 0;
  /** The last SQL text, which most INSERTs share. */
  #last: { columns: readonly number[]; rowCount: number; sql: string } | undefined;
  #firstLine: () => number = () => 0;
  /** The complete INSERTs for the next request. */
  #waiting: Insert[] = [];
  #waitingBytes = 0;
  #running: Promise<void> = Promise.resolve();

  constructor(target: InsertTarget) {
    const { supportsBatches, takesLargeMessages } = target.connection;
    this.#target = target;
    this.#maxBatchBytes = supportsBatches && takesLargeMessages ? maxBatchBytes : 0;
    this.#hasDefaults = target.columns.some(({ hasDefault }) => hasDefault);
    this.#columns = [...target.columns.keys()];
  }

  /** @throws RefusedRows, possibly for rows from an earlier call */
  async add({ lineOf, rows }: Chunk<Row>): Promise<void> {
    for (let i = 0; i < rows.length; i++) {
      const row = rows[i] as Row;
      const columns = this.#hasDefaults ? this.#columnsOf(row) : this.#columns;
      if (columns !== this.#columns) await this.#endInsert();
      this.#columns = columns;
      if (this.#rowCount === 0) this.#firstLine = lineOf.bind(undefined, i);
      this.#encode(row);
      if (this.#isFull()) await this.#endInsert();
    }
    // The turn lets a request leave, and its response arrive.
    await nextTurn();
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

  /** Inserts the remaining rows. */
  async end(): Promise<void> {
    await this.#endInsert();
    await this.settle();
  }

  /**
   * Runs the INSERTs that are complete, and resolves when no request is in flight.
   * @throws RefusedRows
   */
  async settle(): Promise<void> {
    await this.#send();
    await this.#running;
  }

  /**
   * Returns the columns that the INSERT must set for a row. A column is omitted if it has a default
   * and the row has no value for it. If these are the current INSERT's columns, returns `#columns`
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
      this.#values.length > maxInsertBytes
    );
  }

  async #endInsert(): Promise<void> {
    const [columns, count, firstLine] = [this.#columns, this.#rowCount, this.#firstLine];
    if (count === 0) return;
    this.#rowCount = 0;
    if (this.#last?.columns !== columns || this.#last.rowCount !== count)
      this.#last = { columns, rowCount: count, sql: this.#statement(count) };
    const { sql } = this.#last;
    const parameters = { types: this.#types.takeBytes(), values: this.#values.takeBytes() };
    const bytes = sql.length + parameters.types.length + parameters.values.length;
    makeRoomFor(bytes / count);
    if (this.#waitingBytes + bytes > this.#maxBatchBytes) await this.#send();
    const first = this.counts.read - count;
    this.#waiting.push({ sql, parameters, columns, first, count, firstLine });
    this.#waitingBytes += bytes;
    // The copies of a long row must not be in memory together with those of the next.
    if (bytes > 2 * maxInsertBytes) await this.settle();
  }

  async #send(): Promise<void> {
    await this.#running;
    if (this.#waiting.length === 0) return;
    this.#running = this.#run(this.#waiting, this.#waitingBytes <= this.#maxBatchBytes);
    this.#waiting = [];
    this.#waitingBytes = 0;
    // Avoid an unhandled rejection. The next call reports the failure.
    this.#running.catch(() => {});
  }

  async #run(inserts: readonly Insert[], fitsBatch: boolean): Promise<void> {
    const { connection, signal } = this.#target;
    let step = 0;
    try {
      if (fitsBatch) {
        const batch = new BatchWriter();
        for (const { parameters, sql } of inserts) batch.add(sql, parameters);
        const inserted = await this.#batches.send(connection, batch, signal, () => step++);
        this.counts.inserted += Number(inserted);
      } else {
        const { parameters, sql } = inserts[0] as Insert;
        const { rowsAffected } = await connection.execPrepared(sql, parameters, signal);
        this.counts.inserted += Number(rowsAffected);
      }
    } catch (error) {
      const refused = inserts[step];
      if (!isAboutRows(error) || refused === undefined) throw error;
      const { columns, count, first, firstLine, parameters } = refused;
      const names = columns.map((i) => this.#target.columns[i]?.name ?? '');
      const detail =
        count === 1 ? valuesAtFault(error.message, names, decodeParameters(parameters)) : '';
      throw new RefusedRows(error, detail, first, count, firstLine());
    }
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
