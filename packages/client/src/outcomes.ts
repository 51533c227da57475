import { ClientError } from '../../../src/wire/client-error.ts';
import type { Deadline } from '../../../src/wire/deadline.ts';
import type { DatabaseConnection } from './database-connection.ts';
import type { BoundSql } from './parameters.ts';
import { notExecuted } from './retry.ts';

/**
 * The table that records the last write of each writer, which is a random id under which a client
 * issues writes one at a time. A write updates its writer's row in the same transaction, so the row
 * shows whether the write committed. `executed` is 0 if the client abandoned the write after losing
 * its response.
 */
const createTable = `CREATE TABLE IF NOT EXISTS dqlited_outcomes (
  writer BLOB PRIMARY KEY, number INTEGER NOT NULL, executed INTEGER NOT NULL, at INTEGER NOT NULL
) WITHOUT ROWID`;

/**
 * Deletes the rows of writers that have been inactive for a day (86,400 s). This is safe because no
 * request stays in flight that long.
 */
const removeOld = 'DELETE FROM dqlited_outcomes WHERE at < unixepoch() - 86400';

/**
 * Records a write's sequence number, as part of the write's own transaction. If the client has
 * already abandoned this write or a later one, the stored `number` is at least as high. The CASE
 * then yields NULL, which violates the NOT NULL constraint and rolls back the whole transaction.
 */
const addOutcome = `INSERT INTO dqlited_outcomes VALUES (?, ?, 1, unixepoch())
  ON CONFLICT (writer) DO UPDATE SET
    number = CASE WHEN number < excluded.number THEN excluded.number END, executed = 1, at = excluded.at`;

/**
 * Abandons a write unless it has already committed. This fences the write: it can no longer commit,
 * even if the old leader is still processing it.
 */
const abandonWrite = `INSERT INTO dqlited_outcomes VALUES (?, ?, 0, unixepoch())
  ON CONFLICT (writer) DO UPDATE SET number = excluded.number, executed = 0, at = excluded.at
  WHERE number < excluded.number`;

const readOutcome = 'SELECT executed FROM dqlited_outcomes WHERE writer = ? AND number = ?';

/** Identifies a write by its writer and sequence number. */
export interface WriteId {
  readonly writer: Uint8Array;
  readonly number: bigint;
}

/**
 * An identity under which writes are issued one at a time, so that a single row can track their
 * outcome.
 */
interface Writer {
  readonly id: Uint8Array;
  writes: bigint;
}

/**
 * Determines whether a write was executed after its response was lost. docs/guides/exactly-once.md
 * explains why the result is reliable.
 */
export class Outcomes {
  /** The writers that have no write in flight. */
  readonly #idle: Writer[] = [];
  #isPrepared = false;

  /** Calls `write` with exclusive use of a writer. */
  async withWriter<T>(write: (next: () => WriteId) => Promise<T>): Promise<T> {
    const writer = this.#idle.pop() ?? {
      id: crypto.getRandomValues(new Uint8Array(16)),
      writes: 0n,
    };
    try {
      return await write(() => ({ writer: writer.id, number: ++writer.writes }));
    } finally {
      this.#idle.push(writer);
    }
  }

  /** Creates the table and deletes expired rows. Does nothing after the first success. */
  async prepare(connection: DatabaseConnection, deadline: Deadline | undefined): Promise<void> {
    if (this.#isPrepared) return;
    await repeatable(async () => {
      await connection.exec(createTable, [], deadline);
      await connection.exec(removeOld, [], deadline);
    });
    this.#isPrepared = true;
  }

  /**
   * Returns whether the write was executed. If it was not, it never will be. This method is
   * idempotent.
   */
  async wasExecuted(
    write: WriteId,
    connection: DatabaseConnection,
    deadline: Deadline | undefined,
  ): Promise<boolean> {
    await repeatable(() => connection.exec(abandonWrite, valuesOf(write), deadline));
    for await (const { rows } of connection.query(readOutcome, valuesOf(write), deadline)) {
      const [value] = rows[0] ?? [];
      if (value?.type === 'integer') return value.value === 1n;
    }
    throw new ClientError('protocol', 'the table dqlited_outcomes was modified by another program');
  }
}

/**
 * Runs an idempotent operation. Its in-doubt errors are marked as safe to retry on the next leader.
 */
async function repeatable(run: () => Promise<unknown>): Promise<void> {
  try {
    await run();
  } catch (error) {
    throw notExecuted(error);
  }
}

/** Returns the SQL that commits a transaction, first recording its outcome if `write` is given. */
export function commitOf(write: WriteId | undefined): BoundSql {
  if (write === undefined) return { sql: 'COMMIT', values: [] };
  return { sql: `${addOutcome};\nCOMMIT`, values: valuesOf(write) };
}

function valuesOf({ number, writer }: WriteId): BoundSql['values'] {
  return [
    { type: 'blob', value: writer },
    { type: 'integer', value: number },
  ];
}

/**
 * Returns true if the leader or connection was lost after the request may already have been
 * executed.
 */
export function isInDoubt(error: unknown): boolean {
  if (!(error instanceof ClientError) || error.retryable) return false;
  return error.code === 'leadershipLost' || error.code === 'connection';
}
