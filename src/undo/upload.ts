import { type SqlValue, sizeOfRow } from '../changes/diff/change.ts';
import { type Cell, RowDumper } from '../formats/sql-dump-rows.ts';
import { bytesOf, literalOf } from './literals.ts';
import type { Row } from './version-diff.ts';

/** Takes one statement, without its semicolon. */
export type Write = (sql: string | Buffer) => Promise<void>;

/** A temporary table and its rows. Columns without a type store every value unchanged. */
export interface Upload {
  readonly table: string;
  /** The columns after the first, which is `id INTEGER PRIMARY KEY`. */
  readonly columns: readonly string[];
  /** Further columns, for which the rows have no values. */
  readonly emptyColumns?: readonly string[];
  rows(): Iterable<Row>;
}

/** The approximate length of an INSERT, which is long enough to run on an SQL thread. */
const statementBytes = 128 * 1024;

/**
 * Writes the statements that create and fill temporary tables. Their transaction never touches the
 * database, so it neither needs the write lock nor conflicts with another writer.
 * @param onRows called with the number of rows in each statement
 */
export async function upload(
  write: Write,
  uploads: readonly Upload[],
  onRows: (count: number) => void = () => {},
): Promise<void> {
  const longRows = new RowDumper((piece) => write(Buffer.from(piece).subarray(0, -2)));
  for (const { columns, emptyColumns = [], table } of uploads) {
    await write(
      `CREATE TABLE ${table} (id INTEGER PRIMARY KEY, ${[...columns, ...emptyColumns].join(', ')})`,
    );
  }
  // BEGIN may start a concurrent transaction, which takes the lock for good once it is large.
  await write('SAVEPOINT dqlited_upload');
  for (const one of uploads) await fill(write, one, longRows, onRows);
  await write('RELEASE dqlited_upload');
  await longRows.end();
}

async function fill(
  write: Write,
  { columns, rows, table }: Upload,
  longRows: RowDumper,
  onRows: (count: number) => void,
): Promise<void> {
  const insert = `INSERT INTO ${table} (id, ${columns.join(', ')}) VALUES`;
  let batch: string[] = [];
  let bytes = 0;
  const flush = async (): Promise<void> => {
    if (batch.length > 0) await write(`${insert}\n${batch.join(',\n')}`);
    onRows(batch.length);
    [batch, bytes] = [[], 0];
  };
  for (const row of rows()) {
    const size = sizeOfRow(row);
    if (bytes + size > statementBytes) await flush();
    if (size <= statementBytes) {
      const values = `(${row.map(literalOf).join()})`;
      batch.push(values);
      bytes += values.length;
      continue;
    }
    await longRows.insert(Buffer.from(`${insert}(`), row.map(cellOf));
    // A value is NULL if one of its pieces was not stored, and the row must not count then.
    const lost = columns.filter((_, at) => row[at + 1] !== null).map((name) => `${name} IS NULL`);
    await write(`DELETE FROM ${table} WHERE id = ${row[0]} AND 1 IN (${lost.join(', ')})`);
    onRows(1);
  }
  await flush();
}

/** Encodes a value for `RowDumper`, which splits long texts and blobs. */
function cellOf(value: SqlValue): Cell {
  if (value === null || typeof value === 'bigint' || typeof value === 'number')
    return { type: 'literal', bytes: Buffer.from(literalOf(value)) };
  return {
    type: value instanceof Uint8Array ? 'blob' : 'text',
    bytes: Buffer.from(bytesOf(value)),
  };
}
