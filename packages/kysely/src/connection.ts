import { CompiledQuery, type DatabaseConnection, type QueryResult } from 'kysely';
import type { DqliteDatabase, Parameter, Queries, RunResult, Session } from './database.ts';

/**
 * The queries that begin and end a transaction. They pass through `executeQuery`, so that they are in the log of Kysely. `begin` gets the
 * write lock at once, `beginReading` none.
 */
export const control = {
  begin: CompiledQuery.raw('begin'),
  beginReading: CompiledQuery.raw('begin'),
  commit: CompiledQuery.raw('commit'),
  rollback: CompiledQuery.raw('rollback'),
};

/** How a transaction of Kysely ends. */
type Ending = 'commit' | 'rollBack';

/** A transaction that Kysely has begun. */
interface Open {
  readonly transaction: Queries;
  readonly end: (ending: Ending) => void;
  readonly ended: Promise<unknown>;
}

/** Thrown to roll back a transaction. */
const rolledBack = new Error('rolled back');

/**
 * What Kysely takes for a connection. A query outside of a transaction uses any connection of the client, so it goes on when the leader
 * changes.
 */
export class DqliteConnection implements DatabaseConnection {
  readonly #database: DqliteDatabase;
  #open: Open | undefined;
  #session: Session | undefined;
  /** The end of the last query of the transaction or session. */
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
      // The statement changes its connection for those that follow, for example a PRAGMA.
      if ((error as { code?: string }).code !== 'misuse') throw error;
      this.#session = await this.#database.reserve();
      return this.#runInTurn(sql, values);
    }
  }

  /** Programs start several queries of a transaction at the same time. They have one connection. */
  async #runInTurn<R extends object>(sql: string, values: Parameter[]): Promise<RunResult<R>> {
    const before = this.#lastEnd;
    let end = () => {};
    this.#lastEnd = new Promise((resolve) => {
      end = resolve;
    });
    try {
      await before;
      return await this.#queries.run<R>(sql, values);
    } finally {
      end();
    }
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

  /** Resolves when the transaction has begun. */
  async #begin(mode: 'immediate' | 'deferred'): Promise<void> {
    if (this.#session !== undefined) {
      await this.#session.run(mode === 'deferred' ? 'BEGIN' : 'BEGIN IMMEDIATE', []);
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
        // Kysely has given the queries of the transaction already, and cannot give them again.
        { mode, readOnly: mode === 'deferred', repeat: false },
      );
      ended.catch(failed);
    });
  }

  /** Kysely does not use the connection any more. */
  release(): void {
    this.#session?.release();
  }

  async #end(ending: Ending): Promise<void> {
    const open = this.#open;
    this.#open = undefined;
    if (open === undefined) {
      await this.#session?.run(ending === 'commit' ? 'COMMIT' : 'ROLLBACK', []).catch((error) => {
        // Kysely also rolls back after a COMMIT that has lost, and would tell this error in place of the conflict.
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
