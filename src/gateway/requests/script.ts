import { DqliteError } from '../../base/errors.ts';
import { noParameters, ParameterCursor } from '../../protocol/parameters.ts';
import type { RequestOf } from '../../protocol/requests.ts';
import type { Statement } from '../../sql/engine.ts';
import { isBlankFrom } from '../../sql/statement-text.ts';
import type { Session } from '../sessions/session.ts';
import type { Steps } from '../waiting/task.ts';
import { sliceMs } from './execute.ts';

/**
 * Once a script (a request with many statements) has run for this long, the server stops and
 * responds with how far it got. The client's timeout thus applies to each statement rather than to
 * the whole script.
 */
const respondAfterMs = 500;

/**
 * Runs the statements of a script in order, each in its own transaction unless one is open. The
 * response reports how far the script got, even after a failure.
 */
export function* script(session: Session, { database, sql }: RequestOf<'script'>): Steps {
  let taken = 0;
  session.replies.ranBytes = 0;
  if (!session.ready) yield* session.untilReady();
  const open = session.database(database);
  const { clock } = session.shared;
  const respondAt = clock.now() + respondAfterMs;
  let pauseAt = clock.now() + sliceMs;
  try {
    while (!isBlankFrom(sql, taken) && clock.now() < respondAt) {
      taken = yield* open.executor.runNext(sql, taken, new ParameterCursor(noParameters), finalize);
      session.replies.ranBytes = taken;
      // Normally, once a request has proposed a transaction to Raft, a failure is reported as
      // "outcome unknown". A script's response lists the statements so far as executed, though, so
      // their proposals must not affect how a later statement's failure is reported.
      open.commits.hasProposed = false;
      if (clock.now() < pauseAt) continue;
      yield* session.yieldToOthers('notLeader');
      pauseAt = clock.now() + sliceMs;
    }
  } catch (error) {
    // If leadership was lost before the script's earlier statements were committed, report an
    // unknown outcome. Otherwise the client would assume that they had succeeded and resume after
    // them.
    const mayBeLost = taken > 0 && open.lost && !open.conditions.committed;
    throw mayBeLost ? DqliteError.of('leadershipLost') : error;
  }
  if (!open.conditions.mayRespond) yield* open.conditions.untilMet();
  session.replies.ranBytes = undefined;
  // Count trailing whitespace and comments as executed.
  if (isBlankFrom(sql, taken)) taken = sql.length;
  session.reply({ kind: 'scriptRan', taken, code: 0, message: '' });
}

function finalize(statement: Statement): void {
  statement.finalize();
}
