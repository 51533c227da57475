import { parseSize } from '../../base/quantities.ts';
import { internalHint } from '../../base/sql-hints.ts';
import { maxFileBytes } from '../../protocol/database-settings.ts';
import type { Value } from '../../protocol/values.ts';
import { SqlError } from '../../wire/client-error.ts';
import { settingsOf } from '../each-database.ts';
import type { Progress, SqlRunner } from '../sql-runner.ts';
import { JoinedRows, mayJoin } from './joined-rows.ts';
import type { LiteralRow, RowForm } from './literal-rows.ts';
import { RowBatches } from './row-batches.ts';
import type { Statement } from './script-reader.ts';

/** The maximum size of a request with several statements. A larger statement is sent on its own. */
const maxScriptBytes = 256 * 1024;
/** The share of a request for the values of joined rows. The rest is for their types and SQL. */
const valuesShare = 1 / 2;
/** With their indexes, rows are assumed to grow a database by at most this many times their size. */
const maxGrowth = 16;
/** Fewer rows are compiled in less time than it takes to find out whether they may be joined. */
export const minJoinedRows = 24;

/** Whether a statement can share a request with others. */
export function canBeBatched({ effects }: Statement): boolean {
  return effects.returns === 'none' && effects.control === undefined;
}

/**
 * Sends a session's statements in few requests, because a round trip takes far longer than SQLite
 * needs to run one. Inside a transaction, it also joins a dump's rows, so that they are not compiled
 * one by one. The results are always those of separate statements.
 */
export class StatementSender {
  readonly #runner: SqlRunner;
  /** Holds undefined for a form whose rows must not be joined. */
  readonly #forms = new WeakMap<RowForm, JoinedRows | undefined>();
  #batches = new RowBatches();
  /** The database's `max-size` in bytes, once it has been read. */
  #maxSizeBytes: number | undefined;

  constructor(runner: SqlRunner) {
    this.#runner = runner;
  }

  /**
   * Runs as many statements from `start` on as fit in a request. That may be none, without an error.
   * Returns undefined if the first statement must be sent on its own.
   */
  send(
    statements: readonly Statement[],
    start: number,
    signal: AbortSignal | undefined,
  ): Promise<Progress | undefined> {
    if (!this.#runner.hasUncommittedWrites) this.#batches = new RowBatches();
    // Before a transaction's first write, `mayJoin` would take its snapshot without the write lock.
    if (this.#runner.hasUncommittedWrites && this.#beginsRows(statements, start))
      return this.#sendRows(statements, start, signal);
    const maxBytes = Math.min(maxScriptBytes, this.#runner.maxRequestBytes);
    let end = start;
    for (let bytes = 0; end < statements.length; end++) {
      const statement = statements[end] as Statement;
      bytes += statement.sql.length;
      if (bytes > maxBytes || !canBeBatched(statement)) break;
      if (end > start && this.#beginsRows(statements, end)) break;
    }
    if (end - start < 2) return Promise.resolve(undefined);
    return this.#runner.runTogether(statements.slice(start, end), signal);
  }

  #beginsRows(statements: readonly Statement[], start: number): boolean {
    const form = statements[start]?.row?.form;
    // Outside a transaction, each statement is a commit that other sessions can see.
    if (form === undefined || !this.#runner.inTransaction) return false;
    if (this.#forms.has(form) && this.#forms.get(form) === undefined) return false;
    for (let at = start + 1; at < start + minJoinedRows; at++)
      if (statements[at]?.row?.form !== form) return false;
    return true;
  }

  async #sendRows(
    statements: readonly Statement[],
    start: number,
    signal: AbortSignal | undefined,
  ): Promise<Progress> {
    const runner = this.#runner;
    const form = statements[start]?.row?.form as RowForm;
    let count = 0;
    /** The number of statements that an error may be due to, if the server has run any. */
    let suspects: number | undefined;
    try {
      if (!this.#forms.has(form)) {
        const { supportsBatches } = await runner.connect(signal);
        const isExact = supportsBatches && (await mayJoin(form, runner, signal));
        this.#forms.set(form, isExact ? new JoinedRows(form) : undefined);
      }
      const joined = this.#forms.get(form);
      if (joined === undefined) return { count, error: undefined };
      const rows = rowsFrom(statements, start, valuesShare * runner.maxRequestBytes);
      const areLast = statements[start + rows.length]?.row?.form !== form;
      const { batch, sizes } = joined.batchOf(rows, areLast);
      if (!(await this.#hasRoomFor(batch.sizeBytes, signal))) {
        this.#forms.set(form, undefined);
        return { count, error: undefined };
      }
      let step = 0;
      suspects = sizes[0];
      await runner.use(form.effects, signal, (connection) =>
        this.#batches.send(connection, batch, signal, () => {
          count += sizes[step] as number;
          suspects = sizes[++step];
        }),
      );
      return { count, error: undefined };
    } catch (error) {
      const isUndone = error instanceof SqlError && runner.canContinue;
      if (!isUndone) return { count, error, suspects };
      // The rows go again as they were written, so that the error is that of the right statement.
      this.#forms.set(form, undefined);
      return { count, error: undefined };
    }
  }

  /**
   * Returns false if a batch is too large for a request, or may take the file past what `max-size`
   * allows. That error ends the transaction, so the rows could not be sent again to find its line.
   */
  async #hasRoomFor(batchBytes: number, signal: AbortSignal | undefined): Promise<boolean> {
    const runner = this.#runner;
    if (batchBytes > runner.maxRequestBytes) return false;
    this.#maxSizeBytes ??=
      parseSize((await settingsOf(runner, signal))?.['max-size'] ?? '') ?? Number.POSITIVE_INFINITY;
    if (this.#maxSizeBytes === Number.POSITIVE_INFINITY) return true;
    const allowedBytes = maxFileBytes(this.#maxSizeBytes) - maxGrowth * batchBytes;
    let fits = false;
    const take = ([value]: readonly Value[]): void => {
      fits = value?.type === 'integer' && value.value <= allowedBytes;
    };
    const sql = 'SELECT page_count * page_size FROM pragma_page_count, pragma_page_size';
    await runner.query(internalHint + sql, take, signal);
    return fits;
  }
}

/** Returns the consecutive rows of one form up to the one whose values reach `maxBytes`. */
function rowsFrom(statements: readonly Statement[], start: number, maxBytes: number): LiteralRow[] {
  const rows: LiteralRow[] = [];
  const form = statements[start]?.row?.form;
  for (let bytes = 0; bytes < maxBytes; ) {
    const row = statements[start + rows.length]?.row;
    if (row === undefined || row.form !== form) break;
    rows.push(row);
    bytes += row.valuesEnd - row.valuesStart;
  }
  return rows;
}
