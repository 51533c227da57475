import { switchKeysPragma } from '../base/sql-pragmas.ts';
import { ClientError } from '../wire/client-error.ts';
import type { Database } from './database.ts';
import { inTurn } from './in-turn.ts';
import type { ReservedSession } from './reserved-session.ts';
import { withSqliteErrors } from './sqlite-error.ts';
import type { RunResult } from './statement.ts';
import type { Parameter } from './values.ts';

/**
 * The maximum size of Knex's own connection pool. Knex borrows its connections from the
 * `Database`'s pool, which has four by default, so one is left for calls made directly on the
 * `Database`.
 */
const maxKept = 3;

/** The query object that Knex passes to its client. */
interface Query {
  readonly sql: string;
  readonly bindings?: readonly Parameter[];
  response?: unknown;
  context?: { readonly lastID: number | bigint; readonly changes: number };
}

/** Knex closes and replaces a connection that is marked with `__knex__disposed`. */
interface Connection extends ReservedSession {
  __knex__disposed?: unknown;
}

/** The connections whose BEGIN is being deferred until the transaction's first statement. */
const beginning = new WeakSet<Connection>();

/** The connections on which Knex has turned foreign keys off, to rebuild a table. */
const rebuilding = new WeakSet<Connection>();

/** The transactions that Knex has yet to end, with the error that made SQLite roll one back. */
const transactions = new WeakMap<Connection, { rolledBackBy?: unknown }>();

// biome-ignore lint/suspicious/noExplicitAny: Knex has no type for its clients
type AnyClass = new (...values: any[]) => any;

/**
 * Creates a Knex client class. `Sqlite` is Knex's own SQLite client, which supplies the SQL
 * dialect:
 *
 *     import Sqlite from 'knex/lib/dialects/sqlite3/index.js';
 *     const db = knex({ client: knexClient(Sqlite, database), useNullAsDefault: true });
 */
export function knexClient<Base extends AnyClass>(Sqlite: Base, database: Database): Base {
  return class DqliteClient extends Sqlite {
    // biome-ignore lint/suspicious/noExplicitAny: a mixin constructor requires this signature
    constructor(...values: any[]) {
      const [config] = values;
      // Without a `connection` setting, Knex would only generate SQL and not run it.
      super({ connection: { filename: 'dqlited' }, ...config });
    }

    _driver(): object {
      return {};
    }

    poolDefaults(): object {
      return { ...super.poolDefaults(), min: 0, max: maxKept };
    }

    acquireRawConnection(): Promise<Connection> {
      return database.reserve();
    }

    validateConnection(connection: Connection): Promise<boolean> {
      return connection.isAlive();
    }

    async destroyRawConnection(connection: Connection): Promise<void> {
      connection.release();
    }

    async _query(connection: Connection, query: Query): Promise<Query> {
      if (!query.sql) throw new Error('The query is empty');
      try {
        const values = (query.bindings ?? []).map(toSqlite);
        const { lastInsertId, rows, rowsAffected } = await inTurn(connection, () =>
          withSqliteErrors(run(connection, query.sql, values)),
        );
        query.response = rows;
        if (lastInsertId === undefined) return query;
        query.response = { changes: rowsAffected, lastInsertRowid: lastInsertId };
        query.context = { lastID: lastInsertId, changes: rowsAffected };
        return query;
      } catch (error) {
        if (isLost(error)) connection.__knex__disposed = error;
        throw error;
      }
    }
  };
}

/**
 * The empty result for statements that are not sent to the server: a BEGIN, which is postponed
 * until the transaction's first statement, and the COMMIT or ROLLBACK of a transaction that had no
 * statements.
 */
const nothing = { lastInsertId: undefined, rows: [], rowsAffected: 0 };

/**
 * Runs a statement for Knex. A BEGIN is postponed until the transaction's first statement, as it is
 * in SQLite. It is then sent as BEGIN IMMEDIATE, which takes the write lock before anything is
 * read, so that the transaction cannot conflict with another writer.
 */
async function run(
  connection: Connection,
  sql: string,
  values: Parameter[],
): Promise<Pick<RunResult, 'lastInsertId' | 'rows' | 'rowsAffected'>> {
  if (sql === 'BEGIN;') {
    beginning.add(connection);
    return nothing;
  }
  if (sql === 'PRAGMA foreign_keys = OFF') rebuilding.add(connection);
  else if (sql === 'PRAGMA foreign_keys = ON' && rebuilding.delete(connection)) {
    // This only restores the earlier value, so it must not confirm the drops that follow.
    if (!beginning.has(connection) && !transactions.has(connection))
      await connection.exec(`${sql}; PRAGMA ${switchKeysPragma} = ON`);
    return nothing;
  }
  const isEnd = sql === 'COMMIT;' || sql === 'ROLLBACK';
  if (beginning.has(connection)) {
    // Remove the connection from `beginning` only after BEGIN has succeeded. If BEGIN fails, no
    // transaction is open on the server, so the ROLLBACK that follows must not be sent.
    if (!isEnd) await connection.run('BEGIN IMMEDIATE');
    beginning.delete(connection);
    if (isEnd) return nothing;
    transactions.set(connection, {});
  }
  const transaction = transactions.get(connection);
  if (isEnd) transactions.delete(connection);
  // Statements that were queued behind the failure would commit one by one.
  if (transaction?.rolledBackBy !== undefined) {
    if (sql === 'ROLLBACK') return nothing;
    throw transaction.rolledBackBy;
  }
  try {
    return await connection.run(sql, values);
  } catch (error) {
    if (transaction === undefined) throw error;
    // A COMMIT that violates a deferred constraint leaves the transaction open. Knex returns the
    // connection to its pool anyway, where later writes would join that transaction and be lost.
    if (isEnd) await connection.run('ROLLBACK').catch(() => {});
    else if (await isInAutocommit(connection)) transaction.rolledBackBy = error;
    throw error;
  }
}

/** The SELECT fails in a transaction that the server has aborted, and the BEGIN in an open one. */
function isInAutocommit(connection: Connection): Promise<boolean> {
  return connection.exec('SELECT 1 WHERE 0; BEGIN; ROLLBACK').then(
    () => true,
    () => false,
  );
}

/** Knex stores dates as numbers in SQLite. */
function toSqlite(value: Parameter): Parameter {
  return value instanceof Date ? value.valueOf() : value;
}

/** Replacing a session that is still usable would silently discard its settings and transaction. */
function isLost(error: unknown): boolean {
  return error instanceof ClientError && !['refused', 'busy', 'misuse'].includes(error.code);
}
