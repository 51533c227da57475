import { assert } from '../base/assert.ts';
import { DqliteError } from '../base/errors.ts';
import { type SqlValue, textValue } from '../changes/diff/change.ts';
import type { Pages } from '../changes/diff/pages.ts';
import { pageBytes } from '../protocol/commands.ts';
import { type Connection, type Engine, type Statement, storageClass } from '../sql/engine.ts';
import { scratchDatabase } from '../sql/schema-queries.ts';
import type { PagedDatabase } from '../vfs/files/paged-database.ts';
import { Version } from '../vfs/versions/version.ts';
import { cookieOf, type Row } from './version-diff.ts';

/**
 * Runs SQL on a version from the archive, for the questions that only SQLite can answer. This
 * SQLite lacks the functions and collations that a server's operator has added, so any statement
 * may fail, and a failure must only ever make the undo more cautious.
 */
export class VersionSql {
  readonly #engine: () => Engine;
  readonly #pages: Pages;
  #connection: Connection | undefined;

  /** @param engine is called for the first statement, because most undos have none */
  constructor(engine: () => Engine, pages: Pages) {
    this.#engine = engine;
    this.#pages = pages;
  }

  /**
   * Runs a statement within a transaction that never commits.
   * @throws DqliteError
   */
  *rows(sql: string): Generator<Row> {
    this.#connection ??= this.#engine().connect(databaseOf(this.#pages));
    if (this.#connection.autocommit && sql !== 'BEGIN') this.exec('BEGIN');
    const { statement } = this.#connection.prepare(Buffer.from(sql));
    if (statement === undefined) return;
    try {
      const columns = Array.from({ length: statement.columnCount }, (_, at) => at);
      while (statement.step()) yield columns.map((at) => valueAt(statement, at));
    } finally {
      statement.finalize();
    }
  }

  /** @throws DqliteError */
  exec(sql: string): void {
    for (const _ of this.rows(sql));
  }

  close(): void {
    this.#connection?.close();
  }
}

/** Returns undefined if a statement of a `VersionSql` fails. */
export function unlessFailing<Result>(query: () => Result): Result | undefined {
  try {
    return query();
  } catch (error) {
    if (error instanceof DqliteError) return undefined;
    throw error;
  }
}

function databaseOf(pages: Pages): PagedDatabase {
  const { capacity, name, store } = scratchDatabase();
  const version = new Version(1, { root: 0, levels: 0 }, pages.pageCount, 1, 0);
  const publish = (): never => {
    assert(false, 'an archived version is never changed');
  };
  return {
    name,
    store,
    capacity,
    schemaCookie: cookieOf(pages),
    schemaCookieIn: () => cookieOf(pages),
    closed: false,
    writing: false,
    writer: undefined,
    committed: version,
    head: version,
    startVersion: version,
    pin() {},
    unpin() {},
    page(number) {
      if (number > pages.pageCount) return undefined;
      const page = Buffer.alloc(pageBytes);
      void pages.copyPages([number], page, 0);
      return page;
    },
    publish,
    publishDeletion: publish,
  };
}

function valueAt(statement: Statement, column: number): SqlValue {
  const type = statement.columnType(column);
  if (type === storageClass.null) return null;
  if (type === storageClass.integer) return statement.columnInteger(column);
  if (type === storageClass.float) return statement.columnFloat(column);
  const bytes = Buffer.from(statement.columnBytes(column));
  return type === storageClass.text ? textValue(bytes) : bytes;
}
