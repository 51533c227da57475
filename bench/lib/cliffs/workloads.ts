/** The workloads, each as a function of one size. */
import { type Link, runEach, type Statement } from './links.ts';
import * as orm from './orms.ts';
import { counting, itemsTable, shopTables, times } from './orms.ts';

export interface Workload {
  /** Creates the tables in an empty database. */
  readonly tables: readonly Statement[];
  /** Runs one operation. Returns undefined if the interface cannot. */
  operate(link: Link): Promise<unknown> | undefined;
}

const pointRead = { sql: 'SELECT note FROM items WHERE id = ?', args: [7] };
const smallUpdate = { sql: 'UPDATE items SET amount = amount + 1 WHERE id = ?', args: [7] };
const sumUpTo = (id: number): Statement => ({
  sql: 'SELECT sum(amount), max(amount) FROM items WHERE id <= ?',
  args: [id],
});
const otherTables = (count: number): Statement[] =>
  times(count, (i) => ({ sql: `CREATE TABLE other${i} (id INTEGER PRIMARY KEY, a TEXT, b INT)` }));

function single(tables: readonly Statement[], statement: Statement): Workload {
  return { tables, operate: (link) => link.run(statement) };
}

function inTransaction(tables: readonly Statement[], statements: readonly Statement[]): Workload {
  return { tables, operate: (link) => link.transaction?.((run) => runEach(run, statements)) };
}

function distinctReads(texts: number, count: number): Statement[] {
  return times(count, (i) => ({
    sql: `SELECT id, display_name AS name${i % texts} FROM customers WHERE id = ? ORDER BY parent_id`,
    args: [(i % 1000) + 1],
  }));
}

/** An ORM's join, with all columns or only the ids. */
export const ormJoin = (columns: 'all' | 'ids'): Workload => single(shopTables, orm.join(columns));

/** The short join, padded with a comment, so that only the length of its text differs. */
export function paddedJoin(bytes: number): Workload {
  const { sql, args = [] } = orm.join('ids');
  return single(shopTables, { sql: `${`${sql} /*`.padEnd(bytes - 2, 'x')}*/`, args });
}

/** A transaction of 480 reads that take turns among `texts` different statements. */
export const textsInTransaction = (texts: number): Workload =>
  inTransaction(shopTables, distinctReads(texts, 480));

/** A transaction that sums `rows` rows, and then runs 1000 small statements. */
export function afterRead(rows: number): Workload {
  const small = times(1000, (i) => (i % 2 === 0 ? smallUpdate : pointRead));
  return inTransaction(itemsTable(100_000), [sumUpTo(rows), ...small]);
}

/** Changes one field of a JSON document, in a database with `tables` other tables. */
export function jsonSet(bytes: number, tables = 0): Workload {
  const fields = times(Math.ceil(bytes / 32), (i) => [`field${i + 1e5}`, 'x'.repeat(15)]);
  const document = JSON.stringify({ n: 0, ...Object.fromEntries(fields) });
  const insert = { sql: 'UPDATE items SET note = ? WHERE id = 1', args: [document] };
  const sql =
    "UPDATE items SET note = json_set(note, '$.n', amount), amount = amount + 1 WHERE id = ?";
  return single([...itemsTable(1), insert, ...otherTables(tables)], { sql, args: [1] });
}

/** A batch of INSERTs. */
export function batch(count: number): Workload {
  const sql = 'INSERT INTO items (amount, note) VALUES (?, ?)';
  const statements = times(count, (i) => ({ sql, args: [i, `note ${i}`] }));
  return { tables: itemsTable(1), operate: (link) => link.batch(statements) };
}

/** An INSERT with `bytes` of values in its text, which differs every time. */
export function literalInsert(bytes: number, tables = 0): Workload {
  const rows = times(Math.ceil(bytes / 26), (i) => `(${i + 1e5}, 'note of ${i + 1e5}')`).join();
  let count = 0;
  return {
    tables: [...itemsTable(1), ...otherTables(tables)],
    operate: (link) =>
      link.run({ sql: `INSERT INTO items (amount, note) VALUES (${count++}, ''),${rows}` }),
  };
}

export const sum = (rows: number): Workload => single(itemsTable(rows), sumUpTo(rows));

/** Reads `rows` rows of alternating integers and texts. */
export function wideRows(columns: number, rows: number): Workload {
  const values = times(columns, (i) => `${i % 2 ? "'text ' || x" : `x + ${i}`} AS column_${i}`);
  const table = { sql: `CREATE TABLE wide AS ${counting(rows)} SELECT ${values} FROM c` };
  return single([table], { sql: 'SELECT * FROM wide LIMIT ?', args: [rows] });
}

/** A size that the benchmark doubles, from `from` to `to`. */
export interface Axis {
  readonly from: number;
  readonly to: number;
  at(size: number): Workload;
}

export const axes: Readonly<Record<string, Axis>> = {
  'sql-bytes': { from: 512, to: 262_144, at: paddedJoin },
  'literal-bytes': { from: 1024, to: 524_288, at: literalInsert },
  relations: { from: 1, to: 64, at: (count) => single(shopTables, orm.withRelations(count)) },
  conditions: { from: 4, to: 512, at: (count) => single(itemsTable(512), orm.alternatives(count)) },
  texts: {
    from: 8,
    to: 2048,
    at(texts) {
      const reads = distinctReads(texts, texts);
      let next = 0;
      return {
        tables: shopTables,
        operate: (link) => link.run(reads[next++ % texts] as Statement),
      };
    },
  },
  'texts-in-transaction': { from: 6, to: 384, at: textsInTransaction },
  parameters: { from: 16, to: 16_384, at: (count) => single(itemsTable(count), orm.idList(count)) },
  'value-bytes': {
    from: 1024,
    to: 4_194_304,
    at(bytes) {
      const values = ['a', 'b'].map((letter) => letter.repeat(bytes));
      const write = () => ({ sql: 'UPDATE items SET note = ?', args: values.reverse().slice(1) });
      const read = { ...pointRead, args: [1] };
      return { tables: itemsTable(1), operate: (link) => runEach(link.run, [write(), read]) };
    },
  },
  'json-bytes': { from: 1024, to: 1_048_576, at: jsonSet },
  columns: { from: 8, to: 1024, at: (columns) => wideRows(columns, 50) },
  'rows-read': { from: 64, to: 32_768, at: (rows) => wideRows(4, rows) },
  'rows-summed': { from: 1000, to: 512_000, at: sum },
  'rows-inserted': {
    from: 8,
    to: 8192,
    at: (rows) => single(itemsTable(1), orm.drizzleInsert(rows)),
  },
  'rows-by-knex': { from: 7, to: 448, at: (rows) => single(itemsTable(1), orm.knexInsert(rows)) },
  batch: { from: 16, to: 65_536, at: batch },
  transaction: {
    from: 8,
    to: 1024,
    at: (count) =>
      inTransaction(
        itemsTable(10),
        times(count, (i) => (i % 2 === 0 ? pointRead : smallUpdate)),
      ),
  },
  tables: {
    from: 125,
    to: 4000,
    at: (count) => ({
      tables: [...itemsTable(10), ...otherTables(count)],
      operate: (link) => runEach(link.run, [smallUpdate, pointRead]),
    }),
  },
};
