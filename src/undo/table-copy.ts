import { Failure } from '../base/errors.ts';
import { foldedName, quotedName } from '../base/sql-names.ts';
import { itemsOf, tokensAfter, tokensOf } from '../base/sql-tokens.ts';
import { declaredColumn, TableText } from '../base/table-text.ts';
import type { SqlValue } from '../changes/diff/change.ts';
import type { Pages } from '../changes/diff/pages.ts';
import type { SchemaEntry } from '../changes/diff/schema.ts';
import { bytesOf } from './literals.ts';
import type { RowFile } from './row-file.ts';
import { RowMap } from './row-map.ts';
import { declarationOf, fullTextOf } from './table-shape.ts';
import { begin } from './undo-script.ts';
import { upload, type Write } from './upload.ts';
import { type Row, rowidOf, rowsOf, tableIn } from './version-diff.ts';
import { type CopiedColumn, computed, createComputed } from './virtual-columns.ts';

/** The columns and rows of a table in the archive. */
export interface StoredTable {
  readonly columns: readonly CopiedColumn[];
  /** Yields the values of each row's stored columns, preceded by its rowid. */
  rows(pages: Pages, file: RowFile): Iterable<Row>;
}

const rowidType = 'INTEGER PRIMARY KEY';
const staged = 'temp.dqlited_undo_copy';
const verdict = 'temp.dqlited_undo_verdict';

/** Returns undefined for a virtual table that stores no rows, or stores them in an unknown format. */
export function storedTableOf(
  table: SchemaEntry,
  schema: readonly SchemaEntry[],
): StoredTable | undefined {
  if (table.hasRows) return ordinaryTable(table);
  const fullText = fullTextOf(table);
  const content = tableIn(schema, fullText?.content ?? `${table.name}_content`);
  if (!content?.hasRows) return spatialTable(table, schema) ?? polygonTable(table, schema);
  if (fullText === undefined || fullText.content !== undefined) return ordinaryTable(content);
  const columns = fullText.shape.columns.map(({ name }) => ({ name, type: '' }));
  function* rows(pages: Pages): Generator<Row> {
    for (const row of rowsOf(pages, content)) yield row.new?.slice(0, columns.length + 1) ?? [];
  }
  return { columns, rows };
}

/**
 * Writes the statements that create a table with these rows, up to but not including COMMIT. The
 * table has no constraints, defaults or collations, so it needs nothing from the application.
 * Returns the number of rows.
 */
export async function writeCopy(
  write: Write,
  name: string,
  { columns, rows }: Pick<StoredTable, 'columns'> & { rows(): Iterable<Row> },
  onRows: (done: number) => void,
): Promise<number> {
  const stored = columns.filter(({ expression }) => expression === undefined);
  const values = stored.map((_, at) => `c${at}`);
  const definitions = columns.map((one) => `${quotedName(one.name)} ${one.type}`.trimEnd());
  let count = 0;
  const drops = [staged, computed, verdict].map((table) => `DROP TABLE IF EXISTS ${table}`);
  for (const drop of drops) await write(drop);
  await write(`CREATE TABLE ${verdict} (ok CONSTRAINT "a step of the copy has failed" CHECK (ok))`);
  await upload(write, [{ table: staged, columns: values, rows }], (added) => {
    count += added;
    onRows(count);
  });
  const taken = columns.map((column) => foldedName(column.name));
  const rowid = ['rowid', '_rowid_', 'oid'].find((one) => !taken.includes(one));
  const hidden =
    rowid === undefined || columns.some(({ type }) => type === rowidType) ? [] : [rowid];
  const listOf = (some: typeof columns): string =>
    [...some.map((one) => quotedName(one.name)), ...hidden].join(', ');
  let source = `SELECT ${[...values, ...hidden.map(() => 'id')].join(', ')} FROM ${staged}`;
  if (stored.length < columns.length) {
    await write(createComputed(columns));
    await write('SAVEPOINT dqlited_upload');
    await write(`INSERT INTO ${computed} (${listOf(stored)}) ${source}`);
    await write('RELEASE dqlited_upload');
    source = `SELECT ${listOf(columns)} FROM ${computed}`;
  }
  const copy = `main.${quotedName(name)}`;
  for (const sql of [
    begin,
    'SAVEPOINT dqlited_undo',
    `CREATE TABLE ${copy} (${definitions.join(', ')})`,
    `INSERT INTO ${copy} (${listOf(columns)}) ${source}`,
    // A shell may continue after an error.
    `INSERT OR ROLLBACK INTO ${verdict} SELECT count(*) = ${count} AND changes() = ${count} FROM ${copy}`,
    ...drops,
  ]) {
    await write(sql);
  }
  return count;
}

function ordinaryTable(table: SchemaEntry): StoredTable {
  const { definition, sql } = table;
  const text = new TableText(sql);
  const columns = text.columns.map(({ tokens }): CopiedColumn => {
    const { constraints, name, type: words } = declaredColumn(tokens);
    if (name === definition.rowidColumn?.name) return { name, type: rowidType };
    const type = sql.slice(words[0]?.start ?? 0, words.at(-1)?.end ?? 0);
    const [group] = definition.columnNames.includes(name) ? [] : tokensAfter(constraints, 'AS');
    return {
      name,
      // Outside a STRICT table, the type ANY would convert text to numbers.
      type: text.isStrict && /any/i.test(type) ? '' : type,
      collation: tokensAfter(constraints, 'COLLATE')[0]?.text,
      expression: group && sql.slice(group.start, group.end),
    };
  });
  function* rows(pages: Pages): Generator<Row> {
    let number = 0n;
    for (const row of rowsOf(pages, table)) {
      yield [definition.order === undefined ? rowidOf(row) : ++number, ...(row.new ?? [])];
    }
  }
  return { columns, rows };
}

/** Geopoly keeps the shape and the declared columns by rowid, after the number of the tree's node. */
function polygonTable(table: SchemaEntry, schema: readonly SchemaEntry[]): StoredTable | undefined {
  const { items, module } = declarationOf(table);
  if (module !== 'geopoly') return undefined;
  const names = ['_shape', ...items.flatMap(([first]) => first?.text ?? [])];
  function* rows(pages: Pages): Generator<Row> {
    for (const row of rowsOf(pages, tableIn(schema, `${table.name}_rowid`))) {
      yield (row.new ?? []).toSpliced(1, 1);
    }
  }
  return { columns: names.map((name) => ({ name, type: '' })), rows };
}

/** An R*Tree keeps its coordinates in the nodes of its tree, and its other columns by rowid. */
function spatialTable(
  { name, sql }: SchemaEntry,
  schema: readonly SchemaEntry[],
): StoredTable | undefined {
  const [module, list] = tokensAfter(tokensOf(sql), 'USING');
  const type = { rtree: 'REAL', rtree_i32: 'INT' }[foldedName(module?.text ?? '')];
  if (type === undefined) return undefined;
  const columns = itemsOf(list?.inner ?? []).map(([first, second], at) =>
    first?.word === '+'
      ? { name: second?.text ?? '', type: '' }
      : { name: first?.text ?? '', type: at === 0 ? rowidType : type },
  );
  const count = columns.filter((column) => column.type === type).length;
  /** A node has a header of four bytes, and each cell has a rowid and the coordinates. */
  const coordinatesOf = (node: Buffer, rowid: SqlValue): Row => {
    for (let at = 4; at + 8 <= node.length; at += 8 + 4 * count) {
      if (node.readBigInt64BE(at) !== rowid) continue;
      const offsets = Array.from({ length: count }, (_, number) => at + 8 + 4 * number);
      return offsets.map((one) =>
        type === 'REAL' ? node.readFloatBE(one) : node.readInt32BE(one),
      );
    }
    throw new Failure(`the R*Tree ${name} is corrupt`);
  };
  function* rows(pages: Pages, file: RowFile): Generator<Row> {
    const nodes = new RowMap(file);
    for (const node of rowsOf(pages, tableIn(schema, `${name}_node`))) {
      nodes.put(String(node.key), node.new ?? []);
    }
    for (const row of rowsOf(pages, tableIn(schema, `${name}_rowid`))) {
      const [rowid = null, number, ...others] = row.new ?? [];
      const node = nodes.get(String(number))?.[1];
      yield [
        rowid,
        rowid,
        ...coordinatesOf(bytesOf(node instanceof Uint8Array ? node : ''), rowid),
        ...others,
      ];
    }
  }
  return { columns, rows };
}
