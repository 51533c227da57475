import { type ErrorName, errorNameOf, errorTable } from './error-table.ts';

export { describeErrors, type ErrorName, errorTable } from './error-table.ts';

/**
 * Thrown when a connection sends data that violates the protocol. The server just closes that
 * connection (docs/wire-protocol.md, "Malformed input").
 */
export class WireError extends Error {
  override readonly name = 'WireError';
  readonly code = 'DQL_WIRE';
}

const sqliteCorrupt = 11;
const sqliteNotADatabase = 26;

/** Returns true if SQLite's extended result code means that a database's contents are invalid. */
export function isCorruptionCode(extendedCode: number): boolean {
  return [sqliteCorrupt, sqliteNotADatabase].includes(extendedCode & 0xff);
}

/** An expected request failure, which is returned to the client as a FAILURE response. */
export class DqliteError extends Error {
  override readonly name = 'DqliteError';
  /** The key in the error table, or 'sqlite' if the code and message come from SQLite. */
  readonly code: ErrorName | 'sqlite';
  /** The code in the FAILURE response. */
  readonly wire: number;
  /** The byte offset of the error in the SQL text, if SQLite reported one. */
  readonly position: number | undefined;

  protected constructor(
    code: ErrorName | 'sqlite',
    wire: number,
    message: string,
    position?: number,
  ) {
    super(message);
    this.code = code;
    this.wire = wire;
    this.position = position;
  }

  /**
   * Creates the error `name` from the error table. `detail` is appended to its message after a
   * colon.
   */
  static of(name: ErrorName, detail?: string): DqliteError {
    const { wire, message } = errorTable[name];
    return new DqliteError(name, wire, detail === undefined ? message : `${message}: ${detail}`);
  }

  /**
   * Creates the permission error `name` from the error table. In its message, the placeholder NAME
   * is replaced with the user `who`, and DATABASE with the database `what`.
   */
  static refusal(name: ErrorName, who: string, what = ''): DqliteError {
    const { wire, message } = errorTable[name];
    const text = message.replace(/NAME|DATABASE/g, (word) => (word === 'NAME' ? who : what));
    return new DqliteError(name, wire, text);
  }

  /** Reconstructs an error from the code and message in a server's response. */
  static received(wire: number, message: string, position?: number): DqliteError {
    return new DqliteError(errorNameOf(wire, message) ?? 'sqlite', wire, message, position);
  }

  /** Reconstructs an error received from another thread, since its class is lost in transit. */
  static restored(code: string, wire: number, message: string, position?: number): DqliteError {
    return new DqliteError(code as ErrorName | 'sqlite', wire, message, position);
  }

  /**
   * Creates the error for a corrupt database. `finding` comes first, because programs recognize
   * SQLite's messages by their start.
   */
  static corruption(database: string, finding: string, extendedCode = sqliteCorrupt): DqliteError {
    return DqliteError.fromSqlite(
      extendedCode,
      `${finding} (corruption in database "${database}")`,
    );
  }

  /** Creates an error from SQLite's extended result code and message. */
  static fromSqlite(extendedCode: number, message: string, position?: number): DqliteError {
    return new DqliteError('sqlite', extendedCode, message, position);
  }
}

/**
 * A user error on the command line or in a file. The message is one sentence that says what to do
 * next. The program exits with code 2.
 */
export class UsageError extends Error {
  override readonly name = 'UsageError';
}

/**
 * A command failed through no fault of the user. The message is one sentence that says what to do
 * next. The program exits with code 1.
 */
export class Failure extends Error {}

/**
 * If this environment variable is set, unexpected errors are printed to the terminal with their
 * stack trace.
 */
export const stackVariable = 'DQLITED_STACK';

/**
 * Returns true if the error can occur without a bug in dqlited, in which case printing its message
 * without a stack trace is enough. This is true of errors written for the user, and of errors that
 * have a `code` property, such as those from system calls. Codes that start with ERR_ are the
 * exception, because Node.js throws them when we misuse its API.
 */
export function isExpected(error: unknown): error is Error & { readonly code?: string } {
  if (error instanceof UsageError || error instanceof Failure) return true;
  const code = error instanceof Error && 'code' in error ? error.code : undefined;
  return typeof code === 'string' && !code.startsWith('ERR_');
}

/** The code of an error after which a server restarts within its process, to repair its files. */
export const restartNeeded = 'DQL_RESTART_NEEDED';

/** Recognizes such an error, even if it has lost its class on the way from another thread. */
export function needsRestart(error: unknown): error is Error {
  return error instanceof Error && 'code' in error && error.code === restartNeeded;
}
