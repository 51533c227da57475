import { parameterNamesIn, statementsOf } from '../base/sql-statements.ts';
import { BatchWriter } from '../protocol/batch.ts';
import type { Value } from '../protocol/values.ts';
import { ClientError } from '../wire/client-error.ts';
import type { Deadline } from '../wire/deadline.ts';
import { refuseNul } from '../wire/refuse-nul.ts';
import type { DatabaseConnection } from './database-connection.ts';
import { type Effects, effectsOfText } from './effects.ts';
import { refuseInTransaction } from './lasting-effects.ts';
import type { Writer } from './outcomes.ts';
import { bound } from './parameters.ts';
import type { Queries } from './queries.ts';
import { notExecuted } from './retry.ts';
import { addObjects, type Row } from './rows.ts';
import { type Outcome, orInDoubt } from './run-transaction.ts';
import type { Loan } from './sharing.ts';
import type { Sql } from './sql.ts';
import type { Reading } from './values.ts';

/** What is known about one distinct statement of a batch. */
interface Text {
  /** The statement without its semicolon. */
  readonly sql: string;
  readonly parameterCount: number;
  readonly effects: readonly Effects[];
  readonly returnsRows: boolean;
}

interface Step {
  readonly given: string | Sql;
  readonly text: Text;
  readonly values: readonly Value[];
}

/**
 * Statements that run in one transaction. The server stops at the first error, so a failed batch
 * never reaches its COMMIT.
 */
export class Batch {
  readonly onlyReads: boolean;
  readonly returnsRows: boolean;
  readonly #steps: Step[] = [];
  readonly #effects: Effects[] = [];

  /**
   * @throws ClientError `misuse` if an item of `statements` contains more than one statement, or has
   * the wrong number of parameter values
   */
  constructor(statements: readonly (string | Sql)[]) {
    const texts = new Map<string, Text>();
    for (const given of statements) {
      const { sql, values } = bound(given);
      let text = texts.get(sql);
      if (text === undefined) {
        text = textOf(sql);
        texts.set(sql, text);
      }
      if (text.parameterCount !== values.length) {
        const message = `a statement of the batch has ${text.parameterCount} parameters and ${values.length} values`;
        throw new ClientError('misuse', message);
      }
      this.#steps.push({ given, text, values });
      this.#effects.push(...text.effects);
    }
    this.onlyReads = this.#effects.every(({ onlyReads }) => onlyReads);
    this.returnsRows = this.#steps.some(({ text }) => text.returnsRows);
  }

  /**
   * Sends the whole batch at once. If it returns rows, the server must support BATCH.
   * @returns the rows of each statement
   */
  send(
    loan: Loan,
    reading: Reading,
    deadline: Deadline | undefined,
    writer: Writer | undefined,
  ): Promise<Outcome<Row[][]>> {
    const { connection } = loan;
    const results = this.#steps.map((): Row[] => []);
    const ran = loan.run(this.#effects, deadline, () =>
      connection.supportsBatches
        ? this.#sendSteps(connection, results, reading, deadline, writer)
        : this.#sendScript(connection, deadline, writer),
    );
    return orInDoubt(connection, results, ran);
  }

  /** Runs the statements one at a time, in a transaction that the caller manages. */
  async runEach(transaction: Queries): Promise<Row[][]> {
    const results: Row[][] = [];
    for (const { given, text } of this.#steps) {
      if (!text.returnsRows) await transaction.exec(given);
      results.push(text.returnsRows ? await transaction.query(given).all() : []);
    }
    return results;
  }

  /**
   * A batch that writes takes the write lock. It completes within a single request, so running it
   * optimistically would gain nothing and would risk a conflict.
   */
  get #begin(): string {
    return this.onlyReads ? 'BEGIN' : 'BEGIN EXCLUSIVE';
  }

  async #sendSteps(
    connection: DatabaseConnection,
    results: readonly Row[][],
    reading: Reading,
    deadline: Deadline | undefined,
    writer: Writer | undefined,
  ): Promise<unknown> {
    const steps = new BatchWriter();
    steps.add(this.#begin, [], true);
    const record = writer?.record;
    if (record !== undefined) steps.add(record.sql, record.values, true);
    for (const { text, values } of this.#steps) steps.add(text.sql, values, !text.returnsRows);
    // Rows that are lost with the connection cannot be fetched again, so a batch whose outcome may be
    // looked up commits only once they have arrived. Nor may a lookup create the database for a batch
    // that has failed.
    const commitsLater = writer !== undefined && (this.returnsRows || writer.isFounding);
    if (!commitsLater) steps.add('COMMIT', [], true);
    const wanted = results.filter((_, i) => this.#steps[i]?.text.returnsRows);
    try {
      await connection.batch(steps.finish(), wanted.length, deadline, (query, rows) =>
        addObjects(wanted[query] ?? [], rows, reading),
      );
    } catch (error) {
      throw commitsLater || this.onlyReads ? notExecuted(error) : error;
    }
    return commitsLater && connection.exec('COMMIT', [], deadline);
  }

  /** Joins the statements for a server without BATCH. */
  #sendScript(
    connection: DatabaseConnection,
    deadline: Deadline | undefined,
    writer: Writer | undefined,
  ): Promise<unknown> {
    const own = this.#steps.map(({ text, values }) => ({ sql: text.sql, values }));
    const steps = writer?.record === undefined ? own : [writer.record, ...own];
    const texts = [this.#begin, ...steps.map(({ sql }) => sql), 'COMMIT'];
    const values = steps.flatMap((step) => step.values);
    // A statement may end in a line comment, so the semicolon must go on a new line.
    return connection.exec(texts.join('\n;'), values, deadline);
  }
}

function textOf(given: string): Text {
  const [first = '', second] = statementsOf(given);
  if (second !== undefined)
    throw new ClientError('misuse', 'pass each statement of a batch separately');
  const sql = first.endsWith(';') ? first.slice(0, -1) : first;
  refuseNul(sql);
  const effects = effectsOfText(sql);
  refuseInTransaction(effects);
  // A PRAGMA that sets a value is no query.
  const returnsRows = effects.some(
    ({ returns, setting, writes }) =>
      returns === 'changed' || (returns === 'found' && !writes && setting === undefined),
  );
  return { sql, parameterCount: parameterNamesIn(sql).length, effects, returnsRows };
}
