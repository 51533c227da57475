import { DqliteError, WireError } from '../../base/errors.ts';
import { BatchReader } from '../../protocol/batch.ts';
import type { RequestOf } from '../../protocol/requests.ts';
import { rowsAffectedBy } from '../../sql/rows-affected.ts';
import type { LastStep } from '../../sql/thread/messages.ts';
import type { OpenDatabase } from '../sessions/open-database.ts';
import type { Session } from '../sessions/session.ts';
import type { Steps } from '../waiting/task.ts';
import { runSql } from './execute.ts';
import { query } from './query.ts';
import { sendRan } from './run.ts';

/**
 * How long a batch runs before it yields to other sessions. It is shorter than a script's slice,
 * because the HTTP server formats the results in the same turn of the event loop.
 */
const sliceMs = 1;

/**
 * Runs steps in order, until one fails or the response has grown beyond `maxBytes`. The last step
 * that runs is answered like a RUN.
 */
export function* batch(session: Session, request: RequestOf<'batch'>): Steps {
  const steps = new BatchReader(request);
  if (steps.remaining === 0) throw new WireError('a batch has no steps');
  if (!session.ready) yield* session.untilReady();
  const open = session.database(request.database);
  try {
    const { rowsAffected } = yield* runSteps(session, open, steps, request);
    if (!open.conditions.mayRespond) yield* open.conditions.untilMet();
    sendRan(session, open, open.connection.counts(), rowsAffected);
  } catch (error) {
    // That is how a query ends if leadership is lost between its rows. A batch can be run again.
    const isCut = open.lost && error instanceof DqliteError && error.code === 'interrupted';
    throw isCut ? DqliteError.of('notLeader') : error;
  }
}

function* runSteps(
  session: Session,
  open: OpenDatabase,
  steps: BatchReader,
  { following, maxBytes }: RequestOf<'batch'>,
): Steps<LastStep> {
  const { connection, executor, observer, tally, transaction } = open;
  const { responses } = session;
  const { clock } = session.shared;
  const limitBytes = responses.writtenBytes + maxBytes;
  let pauseAt = clock.now() + sliceMs;
  for (;;) {
    observer?.startNext();
    transaction.replay.expect(steps.remaining + following, steps.remainingBytes);
    const onThread = executor.runSteps(steps, limitBytes - responses.writtenBytes);
    const last = yield* onThread ?? runStep(session, open, steps);
    if (steps.remaining === 0 || responses.writtenBytes > limitBytes) return last;
    // An interrupted query ends without an error, and must not be followed by a COMMIT.
    if (session.input.interrupted) throw DqliteError.of('interrupted');
    observer?.finishEarly(tally.rowsSent);
    tally.rowsSent = 0;
    if (!last.isSilent) {
      const lastInsertId = connection.lastInsertRowid();
      responses.write({ kind: 'stepRan', lastInsertId, rowsAffected: last.rowsAffected });
    }
    if (clock.now() < pauseAt && !responses.full) continue;
    const hasOutput = responses.writer.length > 0 || responses.full;
    yield* hasOutput ? session.sendSlice('interrupted') : session.yieldToOthers('notLeader');
    pauseAt = clock.now() + sliceMs;
  }
}

function* runStep(session: Session, open: OpenDatabase, steps: BatchReader): Steps<LastStep> {
  const { connection } = open;
  const { isSilent, sql, types, values } = steps.next();
  const parameters = { types, values };
  if (isSilent) {
    yield* runSql(session, open, sql, parameters);
    return { isSilent, rowsAffected: 0n };
  }
  const before = connection.counts();
  const running = query(session, { kind: 'querySql', schema: 1, database: 0n, sql, parameters });
  if (running !== undefined) yield* running;
  return { isSilent, rowsAffected: rowsAffectedBy(sql, before, connection.counts()) };
}
