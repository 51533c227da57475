import { DqliteError } from '../../base/errors.ts';
import { noParameters, ParameterCursor } from '../../protocol/parameters.ts';
import type { RequestOf } from '../../protocol/requests.ts';
import { isBlankFrom } from '../../sql/statement-text.ts';
import type { OpenDatabase } from '../sessions/open-database.ts';
import type { Session } from '../sessions/session.ts';
import type { Steps } from '../waiting/task.ts';
import { compile } from './compile.ts';
import { run } from './execute.ts';
import { runMoved } from '../execution/moved-transaction.ts';

/** The client gets an answer after this time. So its own time limit is one for each statement, and not for all of them. */
const answerAfterMs = 500;
/** The statements run for this time before other sessions have their turn. */
const sliceMs = 5;

/**
 * Runs the statements of a text in order, each in a transaction of its own unless one is open. The answer says how far they have
 * come, also after a failure.
 */
export function* script(session: Session, { database, sql }: RequestOf<'script'>): Steps {
  let taken = 0;
  session.ranBytes = 0;
  if (!session.ready) yield* session.untilReady();
  const open = session.databaseForSql(database);
  const { clock } = session.shared;
  const answerAt = clock.now() + answerAfterMs;
  let pauseAt = clock.now() + sliceMs;
  try {
    while (!isBlankFrom(sql, taken) && clock.now() < answerAt) {
      taken = yield* runNext(session, open, sql, taken);
      session.ranBytes = taken;
      // The answer says that the statements up to here have run.
      open.hasProposed = false;
      if (clock.now() < pauseAt) continue;
      yield* session.letOthersRun('notLeader');
      pauseAt = clock.now() + sliceMs;
    }
  } catch (error) {
    // The client would go on behind statements that are lost now.
    const mayBeLost = taken > 0 && open.lost && !open.conditions.committed;
    throw mayBeLost ? DqliteError.of('leadershipLost') : error;
  }
  if (!open.mayAnswer) yield* open.conditions.untilMet();
  session.ranBytes = undefined;
  // What is left may be a comment.
  if (isBlankFrom(sql, taken)) taken = sql.length;
  session.reply({ kind: 'scriptRan', taken, code: 0, message: '' });
}

/** Runs the statement at `offset`, or several when the transaction is on an SQL thread. Returns where the next one begins. */
function* runNext(
  session: Session,
  open: OpenDatabase,
  sql: Uint8Array,
  offset: number,
): Steps<number> {
  if (open.threads.held === undefined) {
    // With the whole text: the compiler looks at all of it when the offset is 0.
    const { statement, tail } = yield* compile(session, open, sql, offset);
    if (statement === undefined) return sql.length;
    try {
      // The compiler may have moved the transaction.
      if (open.threads.held === undefined) {
        yield* run(session, open, statement, new ParameterCursor(noParameters), true);
        return tail;
      }
    } finally {
      statement.finalize();
    }
  }
  const rest = sql.subarray(offset);
  const answer = yield* runMoved(session, open, { sql: rest, ...noParameters }, false);
  return answer === undefined ? sql.length : offset + answer.done.taken.sql;
}
