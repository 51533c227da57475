import { nowhere, type ParameterCursor, type Parameters } from '../../protocol/parameters.ts';
import type { SeenRows } from '../../protocol/row-digest.ts';
import { isWrite, type Statement } from '../../sql/engine.ts';
import type { Run } from '../../sql/run.ts';
import type { BoundText } from '../../sql/statement-source.ts';
import type { Preconditions } from '../../sql/thread/messages.ts';
import type { Version } from '../../vfs/versions/version.ts';
import type { SharedConnection } from '../pool/shared-connection.ts';
import type { Obstacle, StatementFacts } from './placement.ts';

/**
 * A statement prepared on the session's own SQL connection, together with the source of its
 * parameters.
 */
export interface OwnCall {
  readonly statement: Statement;
  readonly cursor: ParameterCursor;
  /** True if this is the last statement to consume parameters from the cursor. */
  readonly isLast: boolean;
  readonly wantsRows: boolean;
  /** Set if a concurrent transaction has reserved the statement's rowids. */
  readonly reserved?: Reserved;
}

/** An INSERT whose rowids have been reserved. */
export interface Reserved {
  /** The table's name, decoded as Latin-1. */
  readonly table: string;
  /** The client's statement and parameters. */
  readonly original: BoundText;
  /** The equivalent statement with explicit rowids, which runs in its place. */
  readonly explicit: BoundText;
  /** A query that returns a row if any of the rowids is in use, unless the INSERT would fail. */
  readonly usedIds: BoundText | undefined;
}

/** A query that may run on a shared read connection. `text` is its key in the statement cache. */
export interface SharedCall {
  readonly text: string;
  readonly parameters: Parameters;
}

export type Call = OwnCall | SharedCall;

/** The result of a completed statement. */
export interface StatementResult {
  /**
   * True if the rows were already streamed to the client. Otherwise nothing has been sent, and the
   * handler responds once everything is committed.
   */
  readonly isSent: boolean;
  /**
   * The buffered rows, encoded as complete messages. Undefined if the rows were streamed or not
   * requested, or if the statement has no columns.
   */
  readonly rows: Uint8Array | undefined;
}

export const sent = { kind: 'done', isSent: true, rows: undefined } as const;
export const withoutRows = { kind: 'done', isSent: false, rows: undefined } as const;
/** The statement cannot run on a shared read connection, and needs the session's own. */
export const refused = { kind: 'refused', isSent: false, rows: undefined } as const;

/** A statement that was aborted on the main thread, with everything needed to run it again. */
export interface Stopped {
  readonly text: BoundText;
  readonly obstacle: Obstacle;
  /**
   * The connection state that the statement started with. Undefined for a plain read outside a
   * transaction, whose result does not depend on that state.
   */
  readonly preconditions: Preconditions | undefined;
  /** The rows already sent to the client, if any. */
  readonly sentRows: SeenRows | undefined;
  /**
   * The snapshot of the open transaction. It is set even if interrupting a write made SQLite roll
   * the transaction back.
   */
  readonly version: Version | undefined;
}

/**
 * The statement was stopped because it needs a page that is not in memory. If the statement is a
 * write, the session still holds the write lock.
 */
export interface PageFaultAttempt {
  readonly kind: 'pageFault';
  readonly stopped: Stopped;
  readonly slot: number;
}

/**
 * The statement has to move to an SQL thread. If it is a write, the session still holds the write
 * lock.
 */
export interface TooLongAttempt {
  readonly kind: 'tooLong';
  readonly stopped: Stopped;
  /**
   * The database version that the statement must continue on, if some rows have already been sent or
   * SQLite has released the transaction's snapshot. The caller must unpin it.
   */
  readonly pinned?: Version | undefined;
}

/** A read that could not complete immediately. It holds its connection until it is finished. */
export interface PausedRead {
  readonly kind: 'paused';
  readonly call: OwnCall;
  /** Set if the statement runs on a shared read connection. */
  readonly shared: SharedConnection | undefined;
  readonly run: Run;
  /** False if the response must first wait, such as for the confirmation of leadership. */
  readonly hasRows: boolean;
}

/** The outcome of an attempt to run a statement on the main thread. Errors are thrown. */
export type Attempt =
  | ({ readonly kind: 'done' } & StatementResult)
  | typeof refused
  | PausedRead
  | PageFaultAttempt
  | TooLongAttempt;

/**
 * Returns whether rows are streamed as they are produced. The rows of a write are instead buffered
 * until it commits.
 */
export function streams(call: Call): boolean {
  if ('text' in call) return true;
  return call.wantsRows && !isWrite(call.statement) && call.statement.columnCount > 0;
}

/** Classifies a statement that does not stream its rows. */
export function workOf(statement: Statement): StatementFacts['work'] {
  const action = statement.control?.action;
  if (action === 'commit' || action === 'rollback') return 'end';
  return isWrite(statement) && !statement.controls ? 'write' : 'other';
}

/**
 * Validates and consumes the parameters of a statement that will run on an SQL thread, and returns
 * them with its SQL.
 * @throws DqliteError the errors of `ParameterCursor.bind`
 */
export function textOf({ statement, cursor, isLast }: OwnCall): BoundText {
  cursor.bind(nowhere, statement.parameterCount, isLast);
  const { types, values } = cursor.bound;
  return { sql: statement.sql, types, values };
}
