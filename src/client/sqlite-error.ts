import { baseCode, extendedCode } from '../base/sqlite-code-names.ts';
import { type BusyError, ClientError, type SqlError } from '../wire/client-error.ts';

/**
 * A SQLite error with the properties that `sqlite3` and `@libsql/client` provide, which Drizzle and
 * Knex users check. `cause` is the original `ClientError`.
 */
class SqliteError extends Error {
  override readonly name = 'SqliteError';
  /** The primary result code, such as SQLITE_CONSTRAINT. */
  readonly code: string;
  /** The extended result code, such as SQLITE_CONSTRAINT_UNIQUE. */
  readonly extendedCode: string;
  /** The numeric value of `code`. */
  readonly errno: number;
  /** The numeric value of `extendedCode`. */
  readonly rawCode: number;
  /** True if nothing was executed and a retry may succeed. */
  readonly retryable: boolean;

  constructor(cause: SqlError | BusyError, wire: number) {
    super(`${baseCode(wire)}: ${cause.message}`, { cause });
    this.code = baseCode(wire);
    this.extendedCode = extendedCode(wire);
    this.errno = wire & 0xff;
    this.rawCode = wire;
    this.retryable = cause.retryable;
  }
}

/** Awaits a statement's result, and rethrows SQL and busy errors as `SqliteError`. */
export async function withSqliteErrors<T>(result: Promise<T>): Promise<T> {
  try {
    return await result;
  } catch (error) {
    if (!(error instanceof ClientError) || error.wire === undefined) throw error;
    if (error.code !== 'refused' && error.code !== 'busy') throw error;
    throw new SqliteError(error, error.wire);
  }
}
