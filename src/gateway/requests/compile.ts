import { DqliteError } from '../../base/errors.ts';
import type { Prepared, Statement } from '../../sql/engine.ts';
import { RemoteStatement } from '../../sql/remote-statement.ts';
import { isBlankFrom } from '../../sql/statement-text.ts';
import type { OpenDatabase } from '../sessions/open-database.ts';
import type { Session } from '../sessions/session.ts';
import type { Steps } from '../waiting/task.ts';
import { inspectMoved, moveTransaction } from '../execution/moved-transaction.ts';
import { inspectOnThread, type ThreadAnswer } from '../execution/thread-call.ts';

/** A text that had a statement. */
export type Compiled = Prepared & { readonly statement: Statement };

/** `run`: the statement runs in this request. `describe`: the client is told about it. */
type Purpose = 'run' | 'describe';

/**
 * Compiles the first statement from `offset` on. A long one is compiled on an SQL thread, because that takes long, too. If a
 * transaction is open, it is on the thread afterwards. @throws DqliteError
 */
export function* compile(
  session: Session,
  open: OpenDatabase,
  sql: Uint8Array,
  offset: number,
  purpose: Purpose = 'run',
): Steps<Prepared> {
  const { connection, threads } = open;
  const isElsewhere = threads.held !== undefined || threads.compiles(sql, offset);
  if (isElsewhere && !isBlankFrom(sql, offset)) {
    return yield* compileOnThread(session, open, sql, offset);
  }
  if (purpose === 'run') return open.compile(sql, offset);
  open.lent.catchUp();
  return connection.prepare(sql, offset);
}

function* compileOnThread(
  session: Session,
  open: OpenDatabase,
  sql: Uint8Array,
  offset: number,
): Steps<Prepared> {
  const nothing = new Uint8Array(0);
  const text = { sql: sql.subarray(offset), types: nothing, values: nothing };
  let answer: ThreadAnswer | undefined;
  if (open.threads.held !== undefined) answer = yield* inspectMoved(session, open, text);
  else if (open.inTransaction) answer = yield* moveTransaction(session, open, text, 'details');
  else answer = yield* inspectOnThread(session, open, text);
  const { details, taken } = answer?.done ?? {};
  if (details === undefined || taken === undefined) throw DqliteError.of('engineRestarted');
  const tail = offset + taken.sql;
  return { statement: new RemoteStatement(sql.slice(offset, tail), details), tail };
}

/** Compiles the first statement of a text. @throws DqliteError `emptyStatement`, or SQLite's error */
export function* compileFirst(
  session: Session,
  open: OpenDatabase,
  sql: Uint8Array,
  purpose?: Purpose,
): Steps<Compiled> {
  const { statement, tail } = yield* compile(session, open, sql, 0, purpose);
  if (statement === undefined) throw DqliteError.of('emptyStatement');
  return { statement, tail };
}

/** Compiles a text that has exactly one statement. @throws DqliteError `emptyStatement`, `statementTail`, or SQLite's error */
export function* compileOnly(
  session: Session,
  open: OpenDatabase,
  sql: Uint8Array,
  purpose?: Purpose,
): Steps<Compiled> {
  const compiled = yield* compileFirst(session, open, sql, purpose);
  if (!hasStatement(open, sql, compiled.tail)) return compiled;
  compiled.statement.finalize();
  throw DqliteError.of('statementTail');
}

/** The text has more than blanks and comments from `offset` on. A statement that does not compile counts, too. */
function hasStatement(open: OpenDatabase, sql: Uint8Array, offset: number): boolean {
  if (offset >= sql.length || isBlankFrom(sql, offset)) return false;
  if (open.threads.held !== undefined || open.threads.compiles(sql, offset)) return true;
  try {
    const { statement } = open.connection.prepare(sql, offset);
    statement?.finalize();
    return statement !== undefined;
  } catch (error) {
    if (error instanceof DqliteError) return true;
    throw error;
  }
}
