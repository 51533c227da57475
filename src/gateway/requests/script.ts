import { DqliteError } from '../../base/errors.ts';
import { noParameters } from '../../protocol/parameters.ts';
import type { RequestOf } from '../../protocol/requests.ts';
import { StatementSource } from '../../sql/statement-source.ts';
import type { Session } from '../sessions/session.ts';
import type { Steps } from '../waiting/task.ts';
import { runStatements } from './several-statements.ts';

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
  session.replies.ranBytes = 0;
  if (!session.ready) yield* session.untilReady();
  const open = session.database(database);
  const { clock } = session.shared;
  const respondAt = clock.now() + respondAfterMs;
  const source = new StatementSource({ sql, ...noParameters });
  const isOver = (): boolean => {
    session.replies.ranBytes = source.offset;
    // Normally, once a request has proposed a transaction to Raft, a failure is reported as
    // "outcome unknown". A script's response lists the statements so far as executed, though, so
    // their proposals must not affect how a later statement's failure is reported.
    open.commits.hasProposed = false;
    return clock.now() >= respondAt;
  };
  try {
    yield* runStatements(session, open, source, { ifLost: 'notLeader', isOver });
  } catch (error) {
    // If leadership was lost before the script's earlier statements were committed, report an
    // unknown outcome. Otherwise the client would assume that they had succeeded and resume after
    // them.
    const mayBeLost = source.offset > 0 && open.lost && !open.conditions.committed;
    throw mayBeLost ? DqliteError.of('leadershipLost') : error;
  }
  if (!open.conditions.mayRespond) yield* open.conditions.untilMet();
  session.replies.ranBytes = undefined;
  // Count trailing whitespace and comments as executed.
  const taken = source.isDone ? sql.length : source.offset;
  session.reply({ kind: 'scriptRan', taken, code: 0, message: '' });
}
