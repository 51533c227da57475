import { foldedName, quotedName } from '../../../base/sql-names.ts';
import type { ReservableTable } from '../../../sql/engine.ts';
import { type Insert, Tokens } from './insert-syntax.ts';

/** An INSERT that has been rewritten to take the rowid of each row as an extra parameter. */
export interface ExplicitInsert {
  /** The original parameters keep their indexes, and the rowids follow them. */
  readonly sql: Uint8Array;
  readonly rowCount: number;
  /** The indexes of the parameters that must be NULL for the rewrite to apply. */
  readonly nullParameters: readonly number[];
}

/**
 * The maximum number of parameters, including the rowids. The time that SQLite needs to compile
 * numbered parameters grows with the square of their number, and it cannot be interrupted.
 */
const maxParameters = 2000;

/** The text that replaces a token, keyed by the token's offset. */
type Edits = Map<number, string>;

/**
 * Rewrites an INSERT in which SQLite would choose the rowid of every row. Returns undefined if some
 * rows may have an id of their own, if the rows come from a SELECT, or if the client could tell the
 * difference.
 * @param insert `sql`, parsed
 */
export function withExplicitRowids(
  sql: Uint8Array,
  parameterCount: number,
  insert: Insert,
  table: ReservableTable,
): ExplicitInsert | undefined {
  const { columns, columnsAt, isDefault, isPlain, rows, sourceAt } = insert;
  const rowCount = isDefault ? 1 : rows.length;
  if (!isPlain || parameterCount + rowCount > maxParameters) return undefined;
  const idOf = (row: number): string => `?${parameterCount + 1 + row}`;
  const isRowid = (column: string): boolean => table.rowidNames.includes(foldedName(column));
  const filled = columns ?? table.columns;
  const position = filled.findIndex(isRowid);
  if (position !== filled.findLastIndex(isRowid)) return undefined;
  const edits: Edits = new Map();
  const nullParameters: number[] = [];
  if (isDefault) {
    // This replaces DEFAULT, and the keyword VALUES after it.
    const tokens = new Tokens(sql, sourceAt);
    tokens.next();
    edits.set(sourceAt, `(${table.rowid})`).set(tokens.start, `VALUES (${idOf(0)})`);
  } else if (position < 0) {
    if (columns !== undefined) edits.set(columnsAt, `(${table.rowid}, `);
    else edits.set(sourceAt, `(${[table.rowid, ...filled.map(quotedName)].join(', ')}) VALUES`);
    for (const [row, { at }] of rows.entries()) edits.set(at, `(${idOf(row)}, `);
  } else {
    for (const [row, { values }] of rows.entries()) {
      const id = values[position];
      if (id === undefined || id.value === 'other') return undefined;
      if (id.value !== 'null') nullParameters.push(id.value);
      edits.set(id.at, idOf(row));
    }
  }
  const rewritten = edited(sql, edits);
  return rewritten && { sql: rewritten, rowCount, nullParameters };
}

/**
 * Applies the edits, and gives every parameter an explicit index so that the new ones do not shift
 * it. Returns undefined if that could be observed, because SQLite names a result column after the
 * text of its expression.
 */
function edited(sql: Uint8Array, edits: Edits): Uint8Array | undefined {
  const pieces: Uint8Array[] = [];
  let copied = 0;
  let isReturning = false;
  let hasSubquery = false;
  let mayNameParameter = false;
  for (const tokens = new Tokens(sql); tokens.more; tokens.next()) {
    const { lexer, parameter, start } = tokens;
    isReturning ||= lexer.is('RETURNING');
    hasSubquery ||= lexer.is('SELECT');
    mayNameParameter ||= lexer.kind === 'name' && /[?:@$#]/.test(lexer.text());
    if (parameter !== undefined && isReturning) return undefined;
    const text = edits.get(start) ?? (parameter === undefined ? undefined : `?${parameter}`);
    if (text === undefined) continue;
    pieces.push(sql.subarray(copied, start), Buffer.from(text));
    copied = lexer.end;
  }
  if (hasSubquery && mayNameParameter) return undefined;
  // Copy the result out of Node.js's buffer pool, because it may be sent to an SQL thread.
  return new Uint8Array(Buffer.concat([...pieces, sql.subarray(copied)]));
}
