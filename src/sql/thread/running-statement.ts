import { assertSession } from '../../base/assert.ts';
import { DqliteError } from '../../base/errors.ts';
import type { RowWriter } from '../../protocol/row-writer.ts';
import type { Writer } from '../../protocol/words.ts';
import type { Statement, StatementDetails } from '../engine.ts';
import type { FromSqlThread, Job, StepsRan, Taken } from './messages.ts';
import type { ThreadConnection } from './thread-connection.ts';

/** Rows are sent once this many bytes are buffered. */
const sliceBytes = 64 * 1024;
/**
 * Row buffers of at least this size are transferred to the main thread rather than copied, because
 * after a copy the original would stay in memory until this thread collects garbage. Transferring
 * is safe because a buffer this large is allocated on its own, not carved out of the buffer that
 * all `Writer` objects share.
 */
const transferBytes = 1024 * 1024;

/** A statement that has completed its first step. */
export interface RunningStatement {
  readonly job: Job;
  readonly used: ThreadConnection;
  readonly statement: Statement;
  /**
   * How much of the job's SQL and parameters has been consumed, up to and including this statement.
   */
  readonly taken: Taken;
  readonly details?: StatementDetails;
  readonly failure?: DqliteError;
  /** Set if the statement is the last step that its job runs. */
  steps?: StepsRan;
  readonly writer: Writer;
  /** Undefined if the client did not request rows. */
  readonly rows: RowWriter | undefined;
  /**
   * Whether the last step returned a row, or undefined if the statement has to be stepped first.
   */
  more: boolean | undefined;
  /** The number of row batches that have been sent but not yet read by the client. */
  ahead: number;
}

/** Sends the next batch of rows. */
export function sendSlice(
  running: RunningStatement,
  post: (message: FromSqlThread) => void,
): 'part' | 'done' {
  const { job, rows, writer } = running;
  assertSession(rows !== undefined, 'only the rows of queries are sent');
  let end: 'part' | 'done' = 'part';
  let rowCount = 0;
  let complete = 0;
  try {
    while (end === 'part' && writer.length < sliceBytes) {
      rows.begin();
      end = running.more === false ? 'done' : rows.rows(running.more === true);
      running.more = undefined;
      rowCount += rows.rowCount;
      rows.end(end);
      complete = writer.length;
    }
  } finally {
    // If a step failed, drop the unfinished message, but still send the client the messages that
    // were complete.
    writer.truncate(complete);
    running.ahead++;
    if (complete > 0) {
      post({ type: 'rows', id: job.id, bytes: takeRows(writer), rowCount, isLast: end === 'done' });
    }
  }
  return end;
}

/** Runs a write to completion, and sends its rows if the client requested them. */
export function sendWhole(running: RunningStatement, post: (message: FromSqlThread) => void): void {
  const { job, rows, writer } = running;
  if (rows === undefined) return;
  let rowCount = 0;
  for (let end: 'part' | 'done' = 'part'; end === 'part'; running.more = undefined) {
    if (writer.length > job.maxRowsBytes) throw DqliteError.of('returningTooLarge');
    rows.begin();
    end = running.more === false ? 'done' : rows.rows(running.more === true);
    rowCount += rows.rowCount;
    rows.end(end);
  }
  post({ type: 'rows', id: job.id, bytes: takeRows(writer), rowCount, isLast: true });
}

/** Returns the buffered rows in memory that nothing else on this thread uses. */
function takeRows(writer: Writer): Uint8Array {
  const bytes = writer.takeBytes();
  if (bytes.length < transferBytes) return new Uint8Array(bytes);
  return new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length);
}

/** Returns the buffers to transfer with a message to the main thread. */
export function transferListOf(message: FromSqlThread): ArrayBuffer[] {
  const isLarge = message.type === 'rows' && message.bytes.length >= transferBytes;
  return isLarge ? [message.bytes.buffer as ArrayBuffer] : [];
}
