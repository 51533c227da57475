import { assertSession } from '../../base/assert.ts';
import { DqliteError } from '../../base/errors.ts';
import type { RowWriter } from '../../protocol/row-writer.ts';
import type { Writer } from '../../protocol/words.ts';
import type { DatabaseView } from '../../vfs/versions/database-view.ts';
import type { Connection, Statement, StatementDetails } from '../engine.ts';
import type { FromSqlThread, Job, Taken } from './messages.ts';

/** Rows leave when this much is written. */
const sliceBytes = 64 * 1024;

/** A connection with its view of the database. */
export interface Used {
  readonly view: DatabaseView;
  readonly connection: Connection;
  readonly isReader: boolean;
}

/** A statement of which the first step is done. */
export interface RunningStatement {
  readonly job: Job;
  readonly used: Used;
  readonly statement: Statement;
  /** See FromSqlThread. */
  readonly taken: Taken;
  readonly details?: StatementDetails;
  readonly failure?: DqliteError;
  readonly writer: Writer;
  /** Undefined: the client wants no rows. */
  readonly rows: RowWriter | undefined;
  /** The last step found a row, or none. Undefined: the statement has to be stepped. */
  more: boolean | undefined;
  /** Slices that the client has not read. */
  ahead: number;
}

/** Sends the next rows. */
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
    // After a failure: the client has the messages that were complete.
    writer.truncate(complete);
    running.ahead++;
    if (complete > 0) {
      const bytes = new Uint8Array(writer.takeBytes());
      post({ type: 'rows', id: job.id, bytes, rowCount });
    }
  }
  return end;
}

/** Runs a statement that writes to its end, and sends its rows if the client wants them. */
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
  post({ type: 'rows', id: job.id, bytes: new Uint8Array(writer.takeBytes()), rowCount });
}
