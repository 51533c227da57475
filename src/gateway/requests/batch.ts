import { DqliteError, WireError } from '../../base/errors.ts';
import { BatchReader } from '../../protocol/batch.ts';
import type { RequestOf } from '../../protocol/requests.ts';
import { noText, StatementSource } from '../../sql/statement-source.ts';
import type { Session } from '../sessions/session.ts';
import type { Steps } from '../waiting/task.ts';
import { sendRan } from './run.ts';
import { runStatements } from './several-statements.ts';

/**
 * Runs steps in order, until one fails or the response has grown beyond `maxBytes`. The last step
 * that runs is answered like a RUN.
 */
export function* batch(session: Session, request: RequestOf<'batch'>): Steps {
  const steps = new BatchReader(request);
  if (steps.remaining === 0) throw new WireError('a batch has no steps');
  if (!session.ready) yield* session.untilReady();
  const open = session.database(request.database);
  const { following, maxBytes } = request;
  const source = new StatementSource(noText, steps);
  try {
    const options = { following, maxBytes, ifLost: 'notLeader' } as const;
    const { rowsAffected } = yield* runStatements(session, open, source, options);
    if (!open.conditions.mayRespond) yield* open.conditions.untilMet();
    sendRan(session, open, open.connection.counts(), rowsAffected);
  } catch (error) {
    // That is how a query ends if leadership is lost between its rows. A batch can be run again.
    const isCut = open.lost && error instanceof DqliteError && error.code === 'interrupted';
    throw isCut ? DqliteError.of('notLeader') : error;
  }
}
