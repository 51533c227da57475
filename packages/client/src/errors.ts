/** The reason of a failure. Programs should compare this code, and not the message. */
export type ClientErrorCode =
  /** The server does not lead, or does not lead any more. The request was not executed. */
  | 'notLeader'
  /** The server has lost the leadership while it worked on the request. The request may have been executed. */
  | 'leadershipLost'
  /** Other writers have kept the database locked for longer than the server waits. The request was not executed. */
  | 'busy'
  /** SQLite or the server has refused the request. `wire` and the message tell the reason. */
  | 'refused'
  /** There was no connection, or it was lost. */
  | 'connection'
  /** No leader was found before the deadline. */
  | 'noLeader'
  /** The call has reached its deadline. */
  | 'timeout'
  /** The caller's signal was aborted. */
  | 'aborted'
  /** The program has used the client in a wrong way, or has closed it. */
  | 'misuse'
  /** The server has sent something that is not part of the protocol. */
  | 'protocol';

/**
 * The error that every failed call throws. It has the class that belongs to its code, so programs can compare `code`, or write
 * `error instanceof BusyError`.
 */
export class ClientError extends Error {
  override readonly name: string = 'ClientError';
  readonly code: ClientErrorCode;
  /** The code that the server has sent, if it has sent one: an extended result code of SQLite, or a code of docs/errors.md. */
  readonly wire: number | undefined;
  /** True when the request was certainly not executed and another attempt may succeed. */
  readonly retryable: boolean;

  constructor(
    code: ClientErrorCode,
    message: string,
    details: { wire?: number | undefined; retryable?: boolean; cause?: unknown } = {},
  ) {
    super(message, details.cause === undefined ? undefined : { cause: details.cause });
    this.code = code;
    this.wire = details.wire;
    this.retryable = details.retryable ?? (code === 'notLeader' || code === 'noLeader');
    // biome-ignore lint/correctness/noConstructorReturn: the code decides about the class
    if (new.target === ClientError) return new classes[code](code, message, details);
  }

  /** The error for a FAILURE of the server with this code. */
  static ofFailure(wire: number, message: string): ClientError {
    const code = codeOfFailure(wire);
    const retryable = code === 'notLeader' || code === 'busy';
    return new ClientError(code, message, { wire, retryable });
  }
}

/** SQLite or the server has refused the request: see `wire`. */
export class SqlError extends ClientError {
  override readonly name: string = 'SqlError';

  /** Whether a constraint was violated, for example UNIQUE. `wire` tells which kind: 2067 is UNIQUE, 1555 PRIMARY KEY. */
  get isConstraint(): boolean {
    return this.wire !== undefined && (this.wire & 0xff) === SQLITE_CONSTRAINT;
  }
}

/** A server has refused a subscription, or has ended it. Another server would do the same. */
export class SubscriptionError extends SqlError {
  override readonly name: string = 'SubscriptionError';
  /** The code in the answer over HTTP, such as `CURSOR_GONE`, `CHANGES_OFF`, `LOGIN_NEEDED`, `KILLED` or `SQLITE_ERROR`. */
  readonly reason: string;

  /** @internal */
  constructor(reason: string, message: string, wire: number | undefined) {
    super('refused', message, { wire });
    this.reason = reason;
  }
}

/** Other writers have kept the database locked for too long. Nothing was executed. */
export class BusyError extends ClientError {
  override readonly name: string = 'BusyError';
}

/** No leader was found before the deadline. Nothing was executed. */
export class NoLeaderError extends ClientError {
  override readonly name: string = 'NoLeaderError';
}

/** The leader or the connection was lost during the request. Unless `retryable` is true, it may have been executed. */
export class ConnectionError extends ClientError {
  override readonly name: string = 'ConnectionError';
}

/** The deadline has come, or the signal of the caller was aborted. The request may have been executed. */
export class InterruptedError extends ClientError {
  override readonly name: string = 'InterruptedError';
}

/** The program has used the client in a wrong way, or has closed it. */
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

/** A server that has lost the leadership answers with this code, because it has closed the databases of its sessions. */
const SQLITE_NOTFOUND = 12;
/** IOERR_NOT_LEADER and IOERR_LEADERSHIP_LOST. C servers before version 1.0 send the second number of each. */
const notLeaderCodes = new Set([10250, 8202, SQLITE_NOTFOUND]);
const leadershipLostCodes = new Set([10506, 8458]);
const SQLITE_BUSY = 5;
const SQLITE_CONSTRAINT = 19;

function codeOfFailure(wire: number): ClientErrorCode {
  if (notLeaderCodes.has(wire)) return 'notLeader';
  if (leadershipLostCodes.has(wire)) return 'leadershipLost';
  return (wire & 0xff) === SQLITE_BUSY ? 'busy' : 'refused';
}
