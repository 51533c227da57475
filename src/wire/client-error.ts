import { type ErrorName, errorNameOf } from '../base/error-table.ts';

/** The cause of a failure. Programs should check this code rather than the message. */
export type ClientErrorCode =
  /** The server is not, or is no longer, the leader. The request was not executed. */
  | 'notLeader'
  /**
   * The server lost leadership while it was processing the request. The request may have been
   * executed.
   */
  | 'leadershipLost'
  /**
   * Other writers held the database lock for longer than the server's busy timeout. The request was
   * not executed.
   */
  | 'busy'
  /** SQLite or the server rejected the request. See `wire` and the message for the reason. */
  | 'refused'
  /** The connection could not be established or was lost. */
  | 'connection'
  /** No leader was found before the deadline. */
  | 'noLeader'
  /** The call timed out. */
  | 'timeout'
  /** The caller's signal was aborted. */
  | 'aborted'
  /** The client was used incorrectly, or after it was closed. */
  | 'misuse'
  /** The server violated the protocol. */
  | 'protocol';

/**
 * The error thrown by every failed call. Each code maps to a subclass, so programs can either check
 * `code` or write `error instanceof BusyError`.
 */
export class ClientError extends Error {
  override readonly name: string = 'ClientError';
  readonly code: ClientErrorCode;
  /**
   * The server's error code, if it sent one: either an extended SQLite result code or a code from
   * docs/reference/errors.md.
   */
  readonly wire: number | undefined;
  /**
   * The name in the error table, if the error is from there. It survives a rewording of the message.
   * @internal
   */
  readonly errorName: ErrorName | undefined;
  /** True if the request was definitely not executed and a retry may succeed. */
  readonly retryable: boolean;

  constructor(
    code: ClientErrorCode,
    message: string,
    details: { wire?: number | undefined; retryable?: boolean; cause?: unknown } = {},
  ) {
    super(message, details.cause === undefined ? undefined : { cause: details.cause });
    this.code = code;
    const { cause, wire } = details;
    this.wire = wire;
    const isReworded = cause instanceof ClientError && cause.wire === wire;
    this.errorName = errorNameOf(wire, message) ?? (isReworded ? cause.errorName : undefined);
    this.retryable = details.retryable ?? (code === 'notLeader' || code === 'noLeader');
    // biome-ignore lint/correctness/noConstructorReturn: the error code selects the subclass
    if (new.target === ClientError) return new classes[code](code, message, details);
  }

  /** Creates the error for a FAILURE response. */
  static ofFailure(wire: number, message: string): ClientError {
    const code = codeOfFailure(wire);
    const retryable = code === 'notLeader' || code === 'busy';
    return new ClientError(code, message, { wire, retryable });
  }
}

/**
 * Returns true if a server has answered with one of these errors.
 * @internal
 */
export function isServerError(error: unknown, ...names: readonly ErrorName[]): boolean {
  return error instanceof ClientError && names.some((name) => name === error.errorName);
}

/** SQLite or the server rejected the request. See `wire` for the reason. */
export class SqlError extends ClientError {
  override readonly name: string = 'SqlError';

  /**
   * Whether a constraint was violated. `wire` identifies the kind, such as 2067 for UNIQUE or 1555
   * for PRIMARY KEY.
   */
  get isConstraint(): boolean {
    return this.wire !== undefined && (this.wire & 0xff) === sqliteConstraint;
  }
}

/** A server rejected or terminated a subscription. Retrying on another server would not help. */
export class SubscriptionError extends SqlError {
  override readonly name: string = 'SubscriptionError';
  /**
   * The error code in the HTTP response, such as `CURSOR_GONE`, `CHANGES_OFF`, `LOGIN_NEEDED`,
   * `KILLED` or `SQLITE_ERROR`.
   */
  readonly reason: string;

  /** @internal */
  constructor(reason: string, message: string, wire: number | undefined) {
    super('refused', message, { wire });
    this.reason = reason;
  }
}

/** Other writers held the database lock for too long. Nothing was executed. */
export class BusyError extends ClientError {
  override readonly name: string = 'BusyError';
}

/** No leader was found before the deadline. Nothing was executed. */
export class NoLeaderError extends ClientError {
  override readonly name: string = 'NoLeaderError';
}

/**
 * The leader or the connection was lost during the request. Unless `retryable` is true, the request
 * may have been executed.
 */
export class ConnectionError extends ClientError {
  override readonly name: string = 'ConnectionError';
}

/** The call timed out or was aborted by the caller. The request may have been executed. */
export class InterruptedError extends ClientError {
  override readonly name: string = 'InterruptedError';
}

/** The client was used incorrectly, or after it was closed. */
export class MisuseError extends ClientError {
  override readonly name: string = 'MisuseError';
}

const classes: { readonly [Code in ClientErrorCode]: typeof ClientError } = {
  refused: SqlError,
  busy: BusyError,
  notLeader: NoLeaderError,
  noLeader: NoLeaderError,
  leadershipLost: ConnectionError,
  connection: ConnectionError,
  protocol: ConnectionError,
  timeout: InterruptedError,
  aborted: InterruptedError,
  misuse: MisuseError,
};

/**
 * A server that has lost leadership responds with this code, because it has closed the databases
 * that its clients had open.
 */
const sqliteNotfound = 12;
/**
 * The error codes for IOERR_NOT_LEADER (10250) and IOERR_LEADERSHIP_LOST (10506). C dqlite servers
 * before version 1.0 send 8202 and 8458 instead.
 */
const notLeaderCodes = new Set([10250, 8202, sqliteNotfound]);
const leadershipLostCodes = new Set([10506, 8458]);
const sqliteBusy = 5;
const sqliteConstraint = 19;

function codeOfFailure(wire: number): ClientErrorCode {
  if (notLeaderCodes.has(wire)) return 'notLeader';
  if (leadershipLostCodes.has(wire)) return 'leadershipLost';
  return (wire & 0xff) === sqliteBusy ? 'busy' : 'refused';
}
