import type { RequestOf } from '../../protocol/requests.ts';

/** A report of a slow SQL request. Times are in whole milliseconds. */
export interface SlowStatement {
  readonly database: string;
  readonly request: SqlRequest['kind'];
  /** The time from the arrival of the request to the end of its response. */
  readonly durationMs: number;
  /**
   * The time spent waiting for a leader, for the write lock, or for confirmation of leadership
   * before a statement started running.
   */
  readonly waitingMs: number;
  /**
   * The time spent committing. The exact end of execution is not recorded, so this is measured from
   * the last time that the statement was known to be running until its result was committed.
   */
  readonly committingMs: number;
  /** The number of rows sent or changed. Undefined if the request failed. */
  readonly rows: number | undefined;
  /**
   * The beginning of the request's slowest statement, normalized, because its literals would outlast
   * the deletion of their rows. Undefined if the statistics are off.
   */
  readonly sql: string | undefined;
}

/** Requests that run SQL. */
export type SqlRequest =
  | RequestOf<'exec'>
  | RequestOf<'query'>
  | RequestOf<'execSql'>
  | RequestOf<'script'>
  | RequestOf<'querySql'>
  | RequestOf<'run'>
  | RequestOf<'batch'>;
