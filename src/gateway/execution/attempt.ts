import type { ParameterCursor, ParameterSink, Parameters } from '../../protocol/parameters.ts';
import type { SeenRows } from '../../protocol/row-digest.ts';
import { isWrite, type Statement } from '../../sql/engine.ts';
import type { BoundText, Preconditions } from '../../sql/thread/messages.ts';
import type { Version } from '../../vfs/versions/version.ts';

/** A statement of the session's own SQL connection, and where its parameters come from. */
export interface OwnCall {
  readonly statement: Statement;
  readonly cursor: ParameterCursor;
  /** No other statement takes parameters from the cursor. */
  readonly isLast: boolean;
  readonly wantsRows: boolean;
}

/** A text that a shared read connection may run, as a key of its cache. */
export interface SharedCall {
  readonly text: string;
  readonly parameters: Parameters;
}

export type Call = OwnCall | SharedCall;

/** How a statement has ended. */
export interface Answer {
  /** The rows have left while they were made. Otherwise nothing has, and the handler answers when everything is committed. */
  readonly isSent: boolean;
  /** Whole messages. Undefined: the rows are sent, or not wanted, or the statement has no columns. */
  readonly rows: Uint8Array | undefined;
}

export const sent = { kind: 'done', isSent: true, rows: undefined } as const;
export const withoutRows = { kind: 'done', isSent: false, rows: undefined } as const;
export const refused = { kind: 'refused' } as const;

/** A statement that the main thread has given up, with all that a second run needs. */
export interface Stopped {
  readonly text: BoundText;
  /** Undefined for a plain read outside of a transaction, whose result depends on none of them. */
  readonly preconditions: Preconditions | undefined;
  /** The rows that the client has already. Undefined: none. */
  readonly sentRows: SeenRows | undefined;
  /** The version that the open transaction sees, also when SQLite has rolled it back together with a stopped write. */
  readonly version: Version | undefined;
}

/** The statement has stopped at a page that is not in memory. A write keeps its lock. */
export interface PageFaultAttempt {
  readonly kind: 'pageFault';
  readonly stopped: Stopped;
  readonly slot: number;
}

/** The statement needs an SQL thread. A write keeps its lock. */
export interface TooLongAttempt {
  readonly kind: 'tooLong';
  readonly stopped: Stopped;
  /** The version of the rows that are sent. The receiver of the attempt unpins it. */
  readonly pinned?: Version | undefined;
}

/** How a run on the main thread has ended. `refused`: the statement needs the session's own connection. Failures are thrown. */
export type Attempt =
  ({ readonly kind: 'done' } & Answer) | typeof refused | PageFaultAttempt | TooLongAttempt;

/** Whether the rows leave while they are made. Those of a write wait in memory until the write is committed. */
export function streams(call: Call): boolean {
  if ('text' in call) return true;
  return call.wantsRows && !isWrite(call.statement) && call.statement.columnCount > 0;
}

const nowhere: ParameterSink = {
  bindInteger() {},
  bindFloat() {},
  bindText() {},
  bindBlob() {},
  bindNull() {},
};

/** Checks and takes the parameters of a statement that runs elsewhere. @throws DqliteError as `ParameterCursor.bind` */
export function textOf({ statement, cursor, isLast }: OwnCall): BoundText {
  cursor.bind(nowhere, statement.parameterCount, isLast);
  return { sql: statement.sql, ...cursor.bound };
}
