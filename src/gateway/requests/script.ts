import { DqliteError } from '../../base/errors.ts';
import { noParameters, ParameterCursor } from '../../protocol/parameters.ts';
import type { RequestOf } from '../../protocol/requests.ts';
import type { Statement } from '../../sql/engine.ts';
import { isBlankFrom } from '../../sql/statement-text.ts';
import type { Session } from '../sessions/session.ts';
import type { Steps } from '../waiting/task.ts';
import { sliceMs } from './execute.ts';

/** The client gets an answer after this time. So its own time limit is one for each statement, and not for all of them. */
const answerAfterMs = 500;

/**
 * Runs the statements of a text in order, each in a transaction of its own unless one is open. The answer says how far they have
 * come, also after a failure.
 */
export function* script(session: Session, { database, sql }: RequestOf<'script'>): Steps {
  let taken = 0;
  session.replies.ranBytes = 0;
  if (!session.ready) yield* session.untilReady();
  const open = session.database(database);
  const { clock } = session.shared;
  const answerAt = clock.now() + answerAfterMs;
  let pauseAt = clock.now() + sliceMs;
  try {
    while (!isBlankFrom(sql, taken) && clock.now() < answerAt) {
      taken = yield* open.executor.runNext(sql, taken, new ParameterCursor(noParameters), finalize);
      session.replies.ranBytes = taken;
      // The answer says that the statements up to here have run.
      open.commits.hasProposed = false;
      if (clock.now() < pauseAt) continue;
      yield* session.letOthersRun('notLeader');
      pauseAt = clock.now() + sliceMs;
    }
  } catch (error) {
    // The client would go on behind statements that are lost now.
    const mayBeLost = taken > 0 && open.lost && !open.conditions.committed;
    throw mayBeLost ? DqliteError.of('leadershipLost') : error;
  }
  if (!open.conditions.mayAnswer) yield* open.conditions.untilMet();
  session.replies.ranBytes = undefined;
  // What is left may be a comment.
  if (isBlankFrom(sql, taken)) taken = sql.length;
  session.reply({ kind: 'scriptRan', taken, code: 0, message: '' });
}

function finalize(statement: Statement): void {
  statement.finalize();
}
