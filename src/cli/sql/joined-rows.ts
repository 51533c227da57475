// Joins INSERTs of one row each into INSERTs of many rows, which the server compiles once.

import { internalHint } from '../../base/sql-hints.ts';
import { quotedText } from '../../base/sql-names.ts';
import { BatchWriter } from '../../protocol/batch.ts';
import type { Parameters } from '../../protocol/parameters.ts';
import type { Value } from '../../protocol/values.ts';
import type { SqlRunner } from '../sql-runner.ts';
import type { LiteralRow, RowForm } from './literal-rows.ts';

/**
 * The most values in one INSERT. A server's SQL thread keeps a compiled statement of at most 512 KiB,
 * and would compile a larger one again for every use.
 */
export const maxInsertValues = 4800;
/** The program for a column of floats is as large as that for this many others. */
const floatWeight = 5;
/** An INSERT has at most this share of the rows so far, so that compiling it pays off. */
const maxShare = 1 / 4;
/** Each size of INSERT has this many times the rows of the next one, so that there are few sizes. */
const sizeRatio = 4;

/** The instructions of SQLite's program for an INSERT that show where one statement ends. */
const obstacles = [
  // Triggers, the actions of foreign keys, and virtual tables.
  "max(opcode IN ('Program', 'VUpdate'))",
  // ON CONFLICT ROLLBACK and FAIL, after which the rows cannot be sent again.
  "max(opcode IN ('Halt', 'HaltIfNull') AND p2 IN (1, 3))",
  "max(opcode = 'Function' AND p4 IN ('changes(0)', 'total_changes(0)', 'last_insert_rowid(0)'))",
  // Immediate foreign keys are checked after the last row, which may offset a violation, and which
  // sets `last_insert_rowid()` even if it is rolled back.
  "max(opcode = 'FkCounter' AND p1 = 0 AND p2 > 0)",
];

/**
 * Returns true if one INSERT of many rows does exactly what an INSERT for each row would do, or else
 * fails without any effect. SQLite's program for it is the judge, because that reflects temporary
 * objects, attached databases and pragmas too.
 * @throws SqlError if the INSERT is invalid, or the engine cannot list programs
 */
export async function mayJoin(
  { head, takesFloats }: RowForm,
  runner: SqlRunner,
  signal: AbortSignal | undefined,
): Promise<boolean> {
  const row = `(${takesFloats.map(() => 'NULL')})`;
  // EXPLAIN would reset `changes()`.
  const program = `bytecode(${quotedText(`${head}${row},${row}`)})`;
  let isExact = false;
  const take = ([value]: readonly Value[]): void => {
    isExact = value?.type === 'integer' && value.value === 0n;
  };
  await runner.query(
    `${internalHint}SELECT ${obstacles.join(' OR ')} FROM ${program}`,
    take,
    signal,
  );
  return isExact;
}

/** The INSERTs for rows of one form. */
export class JoinedRows {
  /** The most rows in one INSERT. */
  readonly #maxRows: number;
  readonly #form: RowForm;
  #rowCount = 0;
  readonly #texts = new Map<number, string>();

  constructor(form: RowForm) {
    // The end of a row also takes an instruction.
    const weight = form.takesFloats.reduce((sum, isSo) => sum + (isSo ? floatWeight : 1), 1);
    this.#form = form;
    this.#maxRows = Math.ceil(maxInsertValues / weight);
  }

  /**
   * Returns a batch that inserts the rows, and the number of rows in each of its steps.
   * @param areLast whether no such row follows. The last one is then a step of its own, which sets
   * `changes()`. Otherwise the batch may leave rows at the end for the next one
   */
  batchOf(rows: readonly LiteralRow[], areLast: boolean): { batch: BatchWriter; sizes: number[] } {
    const batch = new BatchWriter();
    const sizes: number[] = [];
    let size = this.#maxRows;
    while (size > 1 && size > Math.min(rows.length, maxShare * (this.#rowCount + rows.length)))
      size = Math.ceil(size / sizeRatio);
    const end = areLast ? rows.length : rows.length - (rows.length % size);
    for (let at = 0; at < end; at += size) {
      while (size > 1 && at + size > end - Number(areLast)) size = Math.ceil(size / sizeRatio);
      batch.add(this.#textFor(size), parametersOf(rows.slice(at, at + size)));
      sizes.push(size);
    }
    this.#rowCount += end;
    return { batch, sizes };
  }

  #textFor(rowCount: number): string {
    let text = this.#texts.get(rowCount);
    if (text === undefined) {
      const { head, takesFloats } = this.#form;
      const values = takesFloats.map((isSo): string =>
        isSo ? 'coalesce(CAST(? AS REAL),?)' : '?',
      );
      // Without a function call, SQLite may keep no statement journal, and an error such as
      // "datatype mismatch" would leave the earlier rows in the table.
      const last = rowCount > 1 ? values.with(-1, `nullif(${values.at(-1)},NULL)`) : values;
      text = `${head}${`(${values}),`.repeat(rowCount - 1)}(${last})`;
      this.#texts.set(rowCount, text);
    }
    return text;
  }
}

function parametersOf(rows: readonly LiteralRow[]): Parameters {
  const types: Uint8Array[] = [];
  const values: Uint8Array[] = [];
  let first = rows[0] as LiteralRow;
  for (let at = 0; at < rows.length; at++) {
    const { block, typesEnd, valuesEnd } = rows[at] as LiteralRow;
    const next = rows[at + 1];
    if (next?.block === block) continue;
    types.push(block.types.subarray(first.typesStart, typesEnd));
    values.push(block.values.subarray(first.valuesStart, valuesEnd));
    first = next ?? first;
  }
  const whole = (parts: Uint8Array[]): Uint8Array =>
    parts.length === 1 ? (parts[0] as Uint8Array) : Buffer.concat(parts);
  return { types: whole(types), values: whole(values) };
}
