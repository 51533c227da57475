import { assert } from '../../../src/base/assert.ts';
import { DqliteError } from '../../../src/base/errors.ts';
import type { Connection, Engine, Statement } from '../../../src/sql/engine.ts';
import { storageClass } from '../../../src/sql/engine.ts';
import type { CapturedPage } from '../../../src/vfs/files/paged-database.ts';
import { PageStore } from '../../../src/vfs/page-store.ts';
import { Database } from '../../../src/vfs/versions/database.ts';
import type { Image } from '../../../src/vfs/versions/image.ts';

/** An SQL value. TEXT is a string, and a BLOB is a Buffer. */
export type TestValue = bigint | number | string | Buffer | null;

/** Creates an engine of the build under test. */
export type EngineMaker = () => Engine;

/** An SQL connection with convenience methods for tests. */
export class TestConnection {
  readonly inner: Connection;

  constructor(inner: Connection) {
    this.inner = inner;
  }

  /**
   * Runs every statement in `sql`, binding the parameters to the first one, and returns all rows.
   */
  run(sql: string, parameters: readonly TestValue[] = []): TestValue[][] {
    const bytes = Buffer.from(sql);
    const rows: TestValue[][] = [];
    let offset = 0;
    for (;;) {
      const { statement, tail } = this.inner.prepare(bytes, offset);
      if (statement === undefined) return rows;
      try {
        if (offset === 0) bindAll(statement, parameters);
        while (statement.step()) rows.push(rowOf(statement));
      } finally {
        statement.finalize();
      }
      offset = tail;
    }
  }

  /** Returns the result of a query that yields exactly one value. */
  value(sql: string, parameters: readonly TestValue[] = []): TestValue {
    const [row, ...others] = this.run(sql, parameters);
    assert(row !== undefined && row.length === 1 && others.length === 0, 'one value');
    return row[0] ?? null;
  }

  /** Returns the first column of every row, joined into one string. */
  column(sql: string): string {
    return this.run(sql)
      .map(([first]) => String(first))
      .join(' ');
  }

  /** Returns the result of a query that yields a small integer. */
  count(sql = 'SELECT count(*) FROM t'): number {
    return Number(this.value(sql));
  }

  prepare(sql: string): Statement {
    const { statement } = this.inner.prepare(Buffer.from(sql));
    assert(statement !== undefined, 'there is a statement');
    return statement;
  }

  close(): void {
    this.inner.close();
  }
}

/**
 * A test fixture with an SQLite engine and one database named `db`, set up as on a single server.
 */
export class Bench {
  readonly store = new PageStore();
  readonly database: Database;
  readonly engine: Engine;

  constructor(make: EngineMaker, database?: (store: PageStore) => Database) {
    this.store.leading = true;
    this.database = database?.(this.store) ?? new Database(this.store, 'db');
    this.engine = make();
  }

  connect(database = this.database): TestConnection {
    return new TestConnection(this.engine.connect(database));
  }

  /**
   * Opens `count` connections, and commits a table `t(a INTEGER PRIMARY KEY, b TEXT)` with the row
   * (1, 'one').
   */
  connectAll(count: number): TestConnection[] {
    const connections = Array.from({ length: count }, () => this.connect());
    connections[0]?.run(
      "CREATE TABLE t(a INTEGER PRIMARY KEY, b TEXT); INSERT INTO t VALUES(1, 'one')",
    );
    this.commitAll();
    return connections;
  }

  /**
   * Commits all speculative transactions (those that SQLite has finished but Raft has not yet
   * committed). Returns copies of their pages.
   */
  commitAll(): CapturedPage[][] {
    const committed: CapturedPage[][] = [];
    while (this.database.speculativeCount > 0) {
      const { pages } = this.database.commitOldest();
      committed.push(
        pages.map(({ number, content }) => ({ number, content: Buffer.from(content) })),
      );
    }
    return committed;
  }

  /**
   * Whether no pages have leaked: no version of the database is pinned, and the page store holds
   * only the pages of the committed version.
   */
  get tidy(): boolean {
    const { database } = this;
    return database.pinCount === 0 && database.countPages() <= database.committedPageCount;
  }
}

/** Returns the committed version of a database as a file image. */
export function imageOf(database: Database): Buffer {
  const pinned: Image = database.pinCommitted();
  const file = Buffer.alloc(pinned.pageCount * 4096);
  for (let page = 1; page <= pinned.pageCount; page++) {
    pinned.copyPage(page, file, (page - 1) * 4096);
  }
  pinned.release();
  return file;
}

/** Returns the code of the error that `run` throws, or 0 if it succeeds. */
export function codeOf(run: () => unknown): number {
  try {
    run();
    return 0;
  } catch (error) {
    if (error instanceof DqliteError) return error.wire;
    throw error;
  }
}

/** Returns the code and message of the error that `run` throws. */
export function failureOf(run: () => unknown): readonly [number, string] | undefined {
  try {
    run();
    return undefined;
  } catch (error) {
    if (error instanceof DqliteError) return [error.wire, error.message];
    throw error;
  }
}

/** Builds an `INSERT` of rows `first` to `last` into `t`, each with `bytes` bytes of text. */
export function fill(first: number, last: number, bytes: number): string {
  return (
    `WITH RECURSIVE q(i) AS (SELECT ${first} UNION ALL SELECT i + 1 FROM q WHERE i < ${last}) ` +
    `INSERT INTO t SELECT i, hex(zeroblob(${bytes / 2})) FROM q`
  );
}

export function bindAll(statement: Statement, values: readonly TestValue[]): void {
  for (const [i, value] of values.entries()) bind(statement, i + 1, value);
}

function bind(statement: Statement, index: number, value: TestValue): void {
  if (value === null) statement.bindNull(index);
  else if (typeof value === 'bigint') statement.bindInteger(index, value);
  else if (typeof value === 'number') statement.bindFloat(index, value);
  else if (typeof value === 'string') statement.bindText(index, Buffer.from(value));
  else statement.bindBlob(index, value);
}

export function rowOf(statement: Statement): TestValue[] {
  return Array.from({ length: statement.columnCount }, (_, i) => columnOf(statement, i));
}

function columnOf(statement: Statement, column: number): TestValue {
  switch (statement.columnType(column)) {
    case storageClass.integer:
      return statement.columnInteger(column);
    case storageClass.float:
      return statement.columnFloat(column);
    case storageClass.text:
      return Buffer.from(statement.columnBytes(column)).toString();
    case storageClass.blob:
      return Buffer.from(statement.columnBytes(column));
    case storageClass.null:
      return null;
  }
}
