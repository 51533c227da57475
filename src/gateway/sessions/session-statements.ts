import { DqliteError } from '../../base/errors.ts';
import { isBlankFrom } from '../../base/sql-statements.ts';
import type { Connection, Prepared, Statement } from '../../sql/engine.ts';
import { RemoteStatement } from '../../sql/remote-statement.ts';
import type { StatementCache } from '../../sql/statement-cache.ts';
import type { Executor, Purpose } from '../execution/executor.ts';
import type { PooledConnection } from '../pool/connection-pool.ts';
import type { SessionLimits } from '../ports/limits.ts';
import { PreparedStatements } from '../statements/prepared-statements.ts';
import type { Steps } from '../waiting/task.ts';

/** The result of compiling SQL text that was not empty, so that `statement` is always set. */
export type Compiled = Prepared & { readonly statement: Statement };

/**
 * Resolves the SQL and statement ids in a client's requests to compiled statements, and caches
 * those that will be reused.
 */
export class SessionStatements {
  /** Statements that the client has prepared. */
  readonly prepared: PreparedStatements;
  /** Cached statements that the client sent as SQL text. */
  readonly texts: StatementCache;
  readonly #executor: Executor;
  readonly #connection: Connection;

  constructor(executor: Executor, { connection, texts }: PooledConnection, limits: SessionLimits) {
    this.#executor = executor;
    this.#connection = connection;
    this.prepared = new PreparedStatements(limits.maxStatementsPerSession);
    this.texts = texts;
  }

  /**
   * Looks up a statement that the client has prepared.
   * @throws DqliteError `noStatement`, or SQLite's error
   */
  byId(id: number): Statement {
    const statement = this.prepared.get(id);
    if (!(statement instanceof RemoteStatement)) return statement;
    if (this.#executor.compilesElsewhere(statement.sql, 0)) return statement;
    // The statement was prepared while the session's transaction was on an SQL thread, so it has
    // not been compiled on the main thread. The transaction has left that thread, so compile the
    // statement now.
    const compiled = this.#connection.prepareBriefly(statement.sql)?.statement;
    if (compiled !== undefined) this.prepared.replace(id, compiled);
    return compiled ?? statement;
  }

  /**
   * Compiles the first statement in `sql`.
   * @throws DqliteError `emptyStatement`, or SQLite's error
   */
  *compileFirst(sql: Uint8Array, purpose: Purpose): Steps<Compiled> {
    const { statement, tail } = yield* this.#executor.compile(sql, 0, purpose);
    if (statement === undefined) throw DqliteError.of('emptyStatement');
    return { statement, tail };
  }

  /**
   * Compiles `sql`, which must contain exactly one statement.
   * @throws DqliteError `emptyStatement`, `statementTail`, or SQLite's error
   */
  *compileOnly(sql: Uint8Array, purpose: Purpose): Steps<Compiled> {
    const compiled = yield* this.compileFirst(sql, purpose);
    if (!this.#hasStatement(sql, compiled.tail)) return compiled;
    compiled.statement.finalize();
    throw DqliteError.of('statementTail');
  }

  /**
   * Returns true if there is anything but whitespace and comments from `offset` onward, even a
   * statement that fails to compile.
   */
  #hasStatement(sql: Uint8Array, offset: number): boolean {
    if (offset >= sql.length || isBlankFrom(sql, offset)) return false;
    if (this.#executor.compilesElsewhere(sql, offset)) return true;
    try {
      const prepared = this.#connection.prepareBriefly(sql, offset);
      prepared?.statement?.finalize();
      return prepared === undefined || prepared.statement !== undefined;
    } catch (error) {
      if (error instanceof DqliteError) return true;
      throw error;
    }
  }
}
