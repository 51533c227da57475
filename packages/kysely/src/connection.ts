import { setImmediate } from 'node:timers/promises';
import { CompiledQuery, type DatabaseConnection, type QueryResult } from 'kysely';
import type { DqliteDatabase, Parameter, Queries, RunResult, Session } from './database.ts';

/**
 * The transaction control queries. They go through `executeQuery`, so that they appear in Kysely's
 * log. `begin` takes the write lock immediately, and `beginReading` takes no lock.
 */
export const control = {
  begin: CompiledQuery.raw('begin'),
  beginReading: CompiledQuery.raw('begin'),
  commit: CompiledQuery.raw('commit'),
  rollback: CompiledQuery.raw('rollback'),
};

/** How Kysely ends a transaction. */
type Ending = 'commit' | 'rollBack';

/** A transaction that Kysely has begun. */
interface Open {
  readonly transaction: Queries;
  readonly end: (ending: Ending) => void;
  readonly ended: Promise<unknown>;
}

/** A sentinel error, thrown inside a transaction's callback to make the transaction roll back. */
const rolledBack = new Error('rolled back');

/**
 * A virtual connection for Kysely. Outside a transaction, a query runs on any of the client's
 * connections, and so survives a leader change.
 */
export class DqliteConnection implements DatabaseConnection {
  readonly #database: DqliteDatabase;
  #open: Open | undefined;
  #session: Session | undefined;
  /** The session's transaction, with the error that made SQLite roll it back. */
  #sessionTransaction: { rolledBackBy?: unknown } | undefined;
  /** Resolves when the last queued query of the transaction or session completes. */
  #lastEnd: Promise<void> = Promise.resolve();

  constructor(database: DqliteDatabase) {
    this.#database = database;
  }

  async executeQuery<R>(query: CompiledQuery): Promise<QueryResult<R>> {
    switch (query) {
      case control.begin:
        await this.#begin('immediate');
        return { rows: [] };
      case control.beginReading:
        await this.#begin('deferred');
        return { rows: [] };
      case control.commit:
        await this.#end('commit');
        return { rows: [] };
      case control.rollback:
        await this.#drain();
        await this.#end('rollBack').catch((error) => {
          if (error !== rolledBack) throw error;
        });
        return { rows: [] };
      default:
        return this.#execute(query);
    }
  }

  async #execute<R>({ parameters, sql }: CompiledQuery): Promise<QueryResult<R>> {
    const values = parameters as Parameter[];
    const { lastInsertId, rows, rowsAffected } = await this.#run<R & object>(sql, values);
    if (lastInsertId === undefined) return { rows };
    return { rows, insertId: BigInt(lastInsertId), numAffectedRows: BigInt(rowsAffected) };
  }

  async #run<R extends object>(sql: string, values: Parameter[]): Promise<RunResult<R>> {
    if (this.#queries !== this.#database) return this.#runInTurn(sql, values);
    try {
      return await this.#database.run<R>(sql, values, { isolated: true });
    } catch (error) {
      // Outside a session, the client rejects statements that change connection state, such as a
      // PRAGMA, with the code `misuse`. Rerun such a statement in a session, which has a dedicated
      // connection.
      if ((error as { code?: string }).code !== 'misuse') throw error;
      this.#session = await this.#database.reserve();
      return this.#runInTurn(sql, values);
    }
  }

  /**
   * Serializes queries, because programs may issue several concurrently on a transaction's single
   * connection.
   */
  async #runInTurn<R extends object>(sql: string, values: Parameter[]): Promise<RunResult<R>> {
    const before = this.#lastEnd;
    let end = () => {};
    this.#lastEnd = new Promise((resolve) => {
      end = resolve;
    });
    try {
      await before;
      return await this.#runUnlessRolledBack<R>(sql, values);
    } finally {
      end();
    }
  }

  /** Keeps the rest of a session's transaction from committing after ON CONFLICT ROLLBACK. */
  async #runUnlessRolledBack<R extends object>(
    sql: string,
    values: Parameter[],
  ): Promise<RunResult<R>> {
    const transaction = this.#sessionTransaction;
    if (transaction?.rolledBackBy !== undefined) throw transaction.rolledBackBy;
    try {
      return await this.#queries.run<R>(sql, values);
    } catch (error) {
      if (transaction !== undefined && (await isInAutocommit(this.#queries)))
        transaction.rolledBackBy = error;
      throw error;
    }
  }

  /**
   * Waits until no more queries arrive. When one query of a `Promise.all` fails, Kysely 0.28.0 rolls
   * back while the others are still in its own queue. They would then commit one by one.
   */
  async #drain(): Promise<void> {
    let last: Promise<void>;
    do {
      last = this.#lastEnd;
      await last;
      await setImmediate();
    } while (last !== this.#lastEnd);
  }

  async *streamQuery<R>(
    { parameters, sql }: CompiledQuery,
    chunkSize: number,
  ): AsyncIterableIterator<QueryResult<R>> {
    let rows: R[] = [];
    for await (const row of this.#queries.query<R & object>(sql, parameters as Parameter[])) {
      if (rows.push(row) < chunkSize) continue;
      yield { rows };
      rows = [];
    }
    if (rows.length > 0) yield { rows };
  }

  /** Resolves once the transaction has begun. */
  async #begin(mode: 'immediate' | 'deferred'): Promise<void> {
    if (this.#session !== undefined) {
      await this.#session.run(mode === 'deferred' ? 'BEGIN' : 'BEGIN IMMEDIATE', []);
      this.#sessionTransaction = {};
      return;
    }
    await new Promise<void>((begun, failed) => {
      const ended = this.#database.transaction(
        async (transaction) => {
          const ending = await new Promise<Ending>((end) => {
            this.#open = { transaction, end, ended };
            begun();
          });
          if (ending === 'rollBack') throw rolledBack;
        },
        // The client cannot retry this transaction, because Kysely sends its queries one by one and
        // there is no callback to rerun.
        { mode, readOnly: mode === 'deferred', repeat: false },
      );
      ended.catch(failed);
    });
  }

  /** Called when Kysely is done with the connection. */
  release(): void {
    this.#session?.release();
  }

  async #end(ending: Ending): Promise<void> {
    const open = this.#open;
    this.#open = undefined;
    this.#sessionTransaction = undefined;
    if (open === undefined) {
      await this.#session?.run(ending === 'commit' ? 'COMMIT' : 'ROLLBACK', []).catch((error) => {
        // Kysely also rolls back after a COMMIT has failed with a conflict. Ignore the resulting
        // error, which would mask the conflict.
        if (ending === 'commit' || !/no transaction is active/.test(error.message)) throw error;
      });
    }
    open?.end(ending);
    await open?.ended;
  }

  get #queries(): Queries {
    return this.#open?.transaction ?? this.#session ?? this.#database;
  }
}

/** The SELECT fails in a transaction that the server has aborted, and the BEGIN in an open one. */
async function isInAutocommit(session: Queries): Promise<boolean> {
  try {
    for (const sql of ['SELECT 1', 'BEGIN', 'ROLLBACK']) await session.run(sql, []);
    return true;
  } catch {
    return false;
  }
}
