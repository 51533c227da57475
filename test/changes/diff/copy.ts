import assert from 'node:assert/strict';
import { crc32 } from 'node:zlib';

/** Formats a value exactly as native.py does. */
function shown(value) {
  if (value === null || typeof value === 'bigint') return String(value);
  if (typeof value === 'number') {
    const bytes = Buffer.alloc(8);
    bytes.writeDoubleBE(value);
    return `real ${bytes.toString('hex')}`;
  }
  const kind = typeof value === 'string' ? 'text' : 'blob';
  const data = Buffer.from(value);
  return `${kind} ${data.length <= 16 ? data.toString('hex') : `${data.length} ${crc32(data)}`}`;
}

const rowOf = (columns, values) => new Map(columns.map((name, at) => [name, shown(values[at])]));

/**
 * A copy of a database that is built solely by applying the changes that `ChangeFinder` reports. It
 * rejects any change that is inconsistent with its current content.
 */
export class Copy {
  #schema = new Map();
  #tables = new Map([['sqlite_sequence', new Map()]]);

  apply(change) {
    if ('sql' in change) this.#changeSchema(change);
    else this.#changeRow(change);
  }

  /** Throws unless the copy matches the content that native.py printed. */
  check({ schema, tables }) {
    const own = [...this.#schema].map(([id, { sql }]) => `${id} ${sql}`);
    assert.deepEqual(own.sort(), schema.toSorted());
    const filled = [...this.#tables].filter(([, rows]) => rows.size > 0);
    assert.deepEqual(filled.map(([name]) => name).sort(), Object.keys(tables).sort());
    for (const [name, rows] of filled) {
      const { columns, rows: expected } = tables[name];
      const hasRowids = !expected[0].startsWith('null');
      const lines = [...rows].map(([key, { row, rowid }]) => {
        assert.equal(row.size, columns.length);
        return [hasRowids ? (rowid ?? key) : 'null', ...columns.map((one) => row.get(one))].join(
          ', ',
        );
      });
      assert.deepEqual(lines.sort(), expected, `the rows of ${name}`);
    }
  }

  #changeSchema({ op, type, name, table, sql, oldName = name, ...columns }) {
    const id = `${type} ${oldName}`;
    const stored = 'shadowOf' in columns ? sql.replace('IF NOT EXISTS ', '') : sql;
    assert.equal(this.#schema.has(id), op !== 'create', `${op} ${id}`);
    this.#schema.delete(id);
    if (op !== 'drop') this.#schema.set(`${type} ${name}`, { table, sql: stored });
    else if (type === 'table' || type === 'view') {
      const dependent = [...this.#schema].filter(([, entry]) => entry.table === name);
      assert.deepEqual(dependent, [], 'indexes and triggers are dropped before their table');
    }
    if (type !== 'table') return;
    const rows = this.#tables.get(oldName) ?? new Map();
    this.#tables.delete(oldName);
    if (op !== 'drop') this.#tables.set(name, rows);
    for (const { row } of rows.values()) {
      for (const column of columns.droppedColumns ?? []) assert.ok(row.delete(column));
      for (const [from, to] of columns.renamedColumns ?? [])
        row.set(to, row.get(from)).delete(from);
      for (const [column, value] of columns.addedColumns ?? []) row.set(column, shown(value));
    }
  }

  #changeRow(change) {
    const { op, table, columns, keyColumns, rowid } = change;
    const rows = this.#tables.get(table);
    const key = change.key.map(shown).join();
    const before = change.old && rowOf(columns, change.old);
    const after = change.new && rowOf(columns, change.new);
    assert.deepEqual(
      [before === undefined, after === undefined],
      [op === 'insert', op === 'delete'],
    );
    assert.deepEqual(before, rows.get(key)?.row, `the old row of ${op} ${table} ${key}`);
    assert.notDeepEqual(before, after);
    for (const [at, name] of keyColumns.entries()) {
      if (columns.includes(name)) assert.equal((after ?? before).get(name), shown(change.key[at]));
    }
    if (after === undefined) rows.delete(key);
    else rows.set(key, { row: after, rowid });
  }
}

/** Runs a change generator to completion, as a server does. */
export async function changesOf(steps) {
  const changes = [];
  for (const step of steps) {
    if (step instanceof Promise) await step;
    else if (step !== undefined) changes.push(step);
  }
  return changes;
}
