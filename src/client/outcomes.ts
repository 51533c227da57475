// Determines whether a write was executed after its response was lost. docs/guides/exactly-once.md
// explains why the result is reliable.

import { internalHint } from '../base/sql-hints.ts';
import { ClientError, isServerError, SqlError } from '../wire/client-error.ts';
import type { Deadline } from '../wire/deadline.ts';
import type { DatabaseConnection } from './database-connection.ts';
import type { BoundSql } from './parameters.ts';
import { notExecuted } from './retry.ts';
import { endAfter } from './transaction-probe.ts';

/**
 * The table that records the last write of each writer. A write updates its writer's row in the same
 * transaction, so the row shows whether the write committed. `executed` is 0 if the client abandoned
 * the write after losing its response.
 */
const createTable = `CREATE TABLE IF NOT EXISTS dqlited_outcomes (
  writer BLOB PRIMARY KEY, number INTEGER NOT NULL, executed INTEGER NOT NULL, at INTEGER NOT NULL
) WITHOUT ROWID`;

/** A row is deleted after a day without writes. A writer uses its row for half of that time. */
const rowSeconds = 86_400;
const enrollmentMs = (rowSeconds * 1000) / 2;

const removeOld = `DELETE FROM dqlited_outcomes WHERE at < unixepoch() - ${rowSeconds}`;

/**
 * Records a write's sequence number, as part of the write's own transaction. If the client has
 * abandoned this write, or the row is gone, the subquery yields NULL. That violates the NOT NULL
 * constraint, so the write goes no further.
 */
const addOutcome = `INSERT INTO dqlited_outcomes
  VALUES (?1, (SELECT ?2 FROM dqlited_outcomes WHERE writer = ?1 AND number < ?2), 1, unixepoch())
  ON CONFLICT (writer) DO UPDATE SET number = excluded.number, executed = 1, at = excluded.at`;

/**
 * Abandons a write unless it has already committed. This fences the write: it can no longer commit,
 * even if the old leader is still processing it.
 */
const abandonWrite = `UPDATE dqlited_outcomes SET number = ?2, executed = 0, at = unixepoch()
  WHERE writer = ?1 AND number < ?2`;

const readOutcome = 'SELECT executed FROM dqlited_outcomes WHERE writer = ?1 AND number = ?2';

/** Yields NULL in a database that has nothing of its own, such as one that was dropped. */
const zeroUnlessEmpty = "(SELECT 0 FROM sqlite_schema WHERE name != 'dqlited_outcomes')";

/** Holds if the table is older than all others, and so has not been removed since they were created. */
const ifOldest = "WHERE (SELECT name FROM sqlite_schema ORDER BY rowid) = 'dqlited_outcomes'";

/** SQLite's errors for a statement that needs the table or the row. They have no codes of their own. */
const missingRowMessages: readonly string[] = [
  'no such table: dqlited_outcomes',
  'NOT NULL constraint failed: dqlited_outcomes.number',
];

/** A write may find its row gone, and then find that the empty database has been filled meanwhile. */
const maxAttempts = 3;

/** Lends out the writers of one database. */
export class Outcomes {
  /** The writers that have no write in flight. */
  readonly #idle: Writer[] = [];

  /** Calls `write` with exclusive use of a writer. */
  async withWriter<T>(write: (writer: Writer) => Promise<T>): Promise<T> {
    const writer = this.#idle.pop() ?? new Writer();
    try {
      return await write(writer);
    } finally {
      this.#idle.push(writer);
    }
  }
}

/**
 * A random id under which writes are issued one at a time, so that a single row can track their
 * outcome. Only a row that predates a write can prove that the write was not executed. If the row is
 * missing, a restore or a DROP TABLE may have removed the evidence, so the outcome stays unknown.
 */
export class Writer {
  #id = Buffer.alloc(0);
  #number = 0n;
  /**
   * How the current write gets its row:
   * - `enrolled`: the row was committed in advance.
   * - `founding`: the write adds it, so that an empty database is not created if the write fails.
   * - `none`: the quota leaves no room for it, which must not prevent a DELETE.
   */
  #row: 'enrolled' | 'founding' | 'none' = 'none';
  #enrolledUntilMs = 0;

  get isFounding(): boolean {
    return this.#row === 'founding';
  }

  /**
   * The SQL that records the current write. It comes first in the transaction, so that a missing row
   * is found before the caller's statements run, and `changes()` ends up with their count.
   */
  get record(): BoundSql | undefined {
    if (this.#row === 'none') return undefined;
    if (this.#row === 'enrolled') return { sql: ownSql(addOutcome), values: this.#values };
    return { sql: ownSql(createTable, this.#addRow(`(SELECT 1 ${ifOldest}), 1`)), values: [] };
  }

  /** Makes the next write. `run` must send `record`, and roll back if that fails. */
  async write<T>(
    connection: DatabaseConnection,
    deadline: Deadline | undefined,
    run: () => Promise<T>,
  ): Promise<T> {
    for (let attempt = 1; ; attempt++) {
      if (Date.now() >= this.#enrolledUntilMs) await this.#enroll(connection, deadline);
      this.#number++;
      try {
        return await run();
      } catch (error) {
        if (!isRowMissing(error) || attempt === maxAttempts) throw error;
        this.#enrolledUntilMs = 0;
      }
    }
  }

  /**
   * Returns whether the last write was executed. If it was not, it never will be. This method is
   * idempotent.
   * @throws ClientError if that cannot be known
   */
  async wasExecuted(
    connection: DatabaseConnection,
    deadline: Deadline | undefined,
  ): Promise<boolean> {
    const values = this.#values;
    const abandonFirst = `${this.#addRow('1, 0')} ${ifOldest} ON CONFLICT DO NOTHING`;
    try {
      if (this.isFounding) await connection.exec(ownSql(createTable, abandonFirst), [], deadline);
      else await connection.exec(ownSql(abandonWrite), values, deadline);
    } catch (error) {
      throw notExecuted(error);
    }
    for await (const { rows } of connection.query(ownSql(readOutcome), values, deadline)) {
      const [value] = rows[0] ?? [];
      if (value?.type === 'integer') return value.value === 1n;
    }
    throw new ClientError('protocol', 'the write has no record in the table dqlited_outcomes');
  }

  /** Commits the row of a new id. No id is enrolled twice, since a late request could reset its row. */
  async #enroll(connection: DatabaseConnection, deadline: Deadline | undefined): Promise<void> {
    const startedMs = Date.now();
    this.#id = Buffer.from(crypto.getRandomValues(new Uint8Array(16)));
    this.#number = 0n;
    const addRow = this.#addRow(`${zeroUnlessEmpty}, 0`);
    const sql = ownSql('BEGIN EXCLUSIVE', createTable, removeOld, addRow, 'COMMIT');
    try {
      await connection.exec(sql, [], deadline);
      this.#row = 'enrolled';
      this.#enrolledUntilMs = startedMs + enrollmentMs;
    } catch (error) {
      await endAfter(error, connection, internalHint);
      if (isRowMissing(error)) this.#row = 'founding';
      else if (isOverQuota(error)) this.#row = 'none';
      else throw notExecuted(error);
    }
  }

  /** The id is a literal, because C dqlite binds values only to the first statement of a script. */
  #addRow(numberAndExecuted: string): string {
    const id = `x'${this.#id.toString('hex')}'`;
    return `INSERT INTO dqlited_outcomes SELECT ${id}, ${numberAndExecuted}, unixepoch()`;
  }

  get #values(): BoundSql['values'] {
    return [
      { type: 'blob', value: this.#id },
      { type: 'integer', value: this.#number },
    ];
  }
}

/** Joins the client's own statements, and keeps them out of the statistics and the usage meter. */
function ownSql(...statements: readonly string[]): string {
  return statements.map((sql) => internalHint + sql).join(';');
}

function isRowMissing(error: unknown): boolean {
  return error instanceof SqlError && missingRowMessages.includes(error.message);
}

function isOverQuota(error: unknown): boolean {
  return isServerError(error, 'overMaxSize');
}

/**
 * Returns true if the leader or connection was lost after the request may already have been
 * executed.
 */
export function isInDoubt(error: unknown): boolean {
  if (!(error instanceof ClientError) || error.retryable) return false;
  return error.code === 'leadershipLost' || error.code === 'connection';
}
