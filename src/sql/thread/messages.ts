import { DqliteError, type ErrorName } from '../../base/errors.ts';
import type { Parameters } from '../../protocol/parameters.ts';
import type { SeenRows } from '../../protocol/row-digest.ts';
import type { RowFormat } from '../../protocol/row-writer.ts';
import type { PageChanges } from '../../vfs/pool/shared-pages.ts';
import type { SharedVersion, WrittenPages } from '../../vfs/versions/database-view.ts';
import type { TouchedWords } from '../../vfs/versions/touched-pages.ts';
import type { ConnectionState, Counts, ReplaySeed, Settings, StatementDetails } from '../engine.ts';

/** An SQL text with its parameters. */
export interface BoundText extends Parameters {
  readonly sql: Uint8Array;
}

/** Everything beside the data on which the result of a statement depends. */
export interface Preconditions {
  readonly seed: ReplaySeed | undefined;
  /** Of the session, before the statement. */
  readonly counts: Counts;
  readonly settings: Settings;
}

/** What a client has learned from a statement. */
export interface Outcome {
  /** Undefined: the client has asked for no rows, or the statement has no columns. */
  readonly rows: SeenRows | undefined;
  /** Of the session, after the statement. Undefined for a read. */
  readonly counts: Counts | undefined;
  /** Of a read whose client wanted no rows, and has learned only whether there is one. */
  readonly hasRow?: boolean | undefined;
  /** The message of SQLite. A write that fails may leave a part of its changes. */
  readonly failure: string | undefined;
}

/** A statement that has run in an explicit transaction. It must have the same outcome when it runs again. */
export interface RepeatedText extends BoundText {
  readonly preconditions: Preconditions;
  readonly outcome: Outcome;
  /** See `Statement`. */
  readonly table: string | undefined;
  readonly hasLongSteps: boolean;
  /** The statement runs again only to prove that a concurrent transaction would have seen the same on a newer version. */
  readonly isCheck: boolean;
}

/** A statement for an SQL thread. The thread asks nothing back. */
export interface Job extends BoundText {
  readonly id: number;
  /** Another number is another database, also under the same name. */
  readonly database: { readonly number: number; readonly name: string };
  readonly version: SharedVersion;
  /** What the thread has to know before it reads the version. */
  readonly changes: PageChanges;
  /**
   * `read`: the statement only reads, and its rows are sent while they are made. `write`: its rows, if `rows` is set, are sent
   * when it has ended. `inspect`: it does not run.
   */
  readonly kind: 'read' | 'write' | 'inspect';
  readonly rows: boolean;
  readonly format: RowFormat;
  /** The first rows, which the client has already. The thread makes them again, compares them, and sends the others. */
  readonly sent?: SeenRows | undefined;
  /**
   * The session has the write lock, and wants no rows: the thread may also run the statements that follow in the text, as long as
   * the transaction is open. So long scripts need few messages.
   */
  readonly goesOn?: boolean;
  /** Others may write while the statement runs. It gets the version that is the head when a thread begins it. */
  readonly isOptimistic?: boolean;
  /** The thread tells which pages the statement has touched. */
  readonly notesPages?: boolean;
  /** The statement belongs to an explicit transaction, which began with these statements. Empty after the first job of it. */
  readonly transaction: readonly RepeatedText[] | undefined;
  /** See `Connection.readOnlyFor`. */
  readonly readOnlyFor: string | undefined;
  /** Of the session's SQL connection. Undefined: the thread has it. */
  readonly state: ConnectionState | undefined;
  /** Of the session, before this statement. */
  readonly counts: Counts;
  /** The time and the random numbers that the client has seen in the first rows. Undefined: the present ones. */
  readonly seed: ReplaySeed | undefined;
  /** The rows of a write wait in memory: at most this much. */
  readonly maxRowsBytes: number;
  /** One word of shared memory. The main thread sets it to 1 when the statement has to stop. */
  readonly stop: Int32Array;
}

/** From the main thread to an SQL thread, which has one job at a time. */
export type ToSqlThread =
  | { readonly type: 'run'; readonly job: Job }
  /** The client has read the rows of one message, or wants no more of them: see `stop`. */
  | { readonly type: 'more'; readonly id: number }
  /** The explicit transaction is rolled back. The thread does not answer. */
  | { readonly type: 'rollBack' };

/** From an SQL thread to the main thread. Each job ends with exactly one `done` or `failed`. */
export type FromSqlThread = Rows | Done | Failed;

/** Whole messages for the client. */
interface Rows {
  readonly type: 'rows';
  readonly id: number;
  readonly bytes: Uint8Array;
  readonly rowCount: number;
}

/** What a job has left behind on its thread. */
export interface Ended {
  /** Of the open transaction's connection. They stay when the transaction is rolled back. */
  readonly settings?: Settings | undefined;
  /** The session needs this thread for its next statement: a transaction is open. */
  readonly open: boolean;
  /** The open transaction has read or written, and sees the version of that moment until its end. */
  readonly hasVersion: boolean;
  /** The open transaction has written, and needs the write lock until its end. */
  readonly writing: boolean;
  /** A repetition has differed from what the client has seen: the table of that statement, or ''. */
  readonly differsIn?: string | undefined;
  /** The thread has to end: it is slow now, or SQLite has much memory, which it never gives back, or has failed. */
  readonly spent: boolean;
}

/** How many bytes statements have taken of a text and of its parameters: others may follow. */
export interface Taken {
  readonly sql: number;
  readonly types: number;
  readonly values: number;
}

export interface Done extends Ended {
  readonly type: 'done';
  readonly id: number;
  /** Undefined: nothing was committed. */
  readonly written: WrittenPages | undefined;
  /** Only with `notesPages`. */
  readonly touched: TouchedWords | undefined;
  readonly counts: Counts;
  readonly taken: Taken;
  /** Only for `inspect`. */
  readonly details: StatementDetails | undefined;
  /** Undefined: the state has not changed, or the transaction is still open. */
  readonly state: ConnectionState | undefined;
  /** The statement has failed, and has committed a part of its changes, or may have: ON CONFLICT FAIL. */
  readonly failure?: Reason | undefined;
  /** See `Connection.rebuiltTables`. */
  readonly rebuiltTables?: readonly string[];
}

interface Failed extends Ended, Reason {
  readonly type: 'failed';
  readonly id: number;
  /** Undefined: the statement has not begun. */
  readonly counts: Counts | undefined;
}

/** Why a statement has failed: see DqliteError. */
export interface Reason {
  readonly code: string;
  readonly wire: number;
  readonly message: string;
  readonly position: number | undefined;
  /** What the statements before it have taken of the text, in bytes. */
  readonly taken: number;
}

/** The end of a statement that has failed without an answer of its thread. */
export function failure(id: number, name: ErrorName): FromSqlThread {
  const { code, wire, message } = DqliteError.of(name);
  const nothing = { position: undefined, taken: 0, counts: undefined, open: false };
  const left = { hasVersion: false, writing: false, spent: false };
  return { type: 'failed', id, code, wire, message, ...nothing, ...left };
}
