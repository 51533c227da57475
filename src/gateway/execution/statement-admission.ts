import { isWrite } from '../../sql/engine.ts';
import type { Version } from '../../vfs/versions/version.ts';
import { mayBePlainRead } from '../pool/shared-connection.ts';
import type { Steps } from '../waiting/task.ts';
import { type Call, streams } from './attempt.ts';
import type { ExecutionContext } from './context.ts';

/*
 * Admission control for statements. A write must hold the write lock, and a read must first
 * establish that this server's data is fresh enough, and that there is room for its rows.
 */

/**
 * Checks, without waiting, whether a statement is allowed to run now, which is the common case. If
 * this returns false, the caller must call `admit`, which waits until it is.
 */
export function tryAdmit(context: ExecutionContext, call: Call): boolean {
  const { conditions, connection, requester, tally, transaction, writeAccess } = context;
  if (requester.lacksRoomForRows && streams(call)) return false;
  if ('text' in call) return conditions.proven || !mayBePlainRead(call.text);
  if (!isWrite(call.statement))
    return !connection.writing && conditions.committed && conditions.proven;
  tally.writes = true;
  if (transaction.open?.phase !== 'optimistic') return writeAccess.tryTake();
  writeAccess.checkWrites();
  return true;
}

/**
 * Waits until the statement is allowed to run.
 * @throws DqliteError `busy`, `notLeader`, `leadershipLost`, `diskFull`, `tooManyDatabases`
 */
export function* admit(context: ExecutionContext, call: Call): Steps {
  const { requester } = context;
  yield* untilConsistent(context, call);
  // Check for room last, because all the reads that waited for one confirmation resume together.
  while (requester.lacksRoomForRows && streams(call)) {
    yield* requester.untilRoomForRows();
    if (!tryAdmit(context, call)) yield* untilConsistent(context, call);
  }
}

function* untilConsistent(context: ExecutionContext, call: Call): Steps {
  const { conditions, connection, transaction, writeAccess } = context;
  // Wait before borrowing a shared read connection, so that the connection stays available to other
  // sessions during the wait.
  if ('text' in call) return yield* conditions.untilProven();
  const { statement } = call;
  if (isWrite(statement)) return yield* writeAccess.take();
  // A read must see the writes of earlier statements in the same request.
  if (!transaction.isOpen && !conditions.committed) yield* conditions.untilCommitted();
  if (!conditions.proven) yield* conditions.untilProven();
  // The statement may be a COMMIT, which proposes the transaction to Raft as soon as it runs, so
  // wait for any leadership transfer in progress to finish. This must be the last wait in this
  // function, because a new transfer could begin during any later one.
  if (connection.writing && statement.columnCount === 0) yield* writeAccess.untilHandedOver();
}

/**
 * Like `admit`, waits until a statement is allowed to run, but for work that does not use the main
 * thread's SQLite connection. `version` is the transaction's snapshot, if it has taken one.
 * @throws DqliteError the errors of `admit`, and SQLite's "database is locked" if another session
 * has written since `version`
 */
export function* admitElsewhere(
  context: ExecutionContext,
  mayWrite: boolean,
  version: Version | undefined,
): Steps {
  const { conditions, connection, database, tally, writeAccess } = context;
  // A read-only client does not need the write lock, because the SQL thread rejects its writes.
  if (mayWrite && connection.readOnlyFor === undefined) {
    tally.writes = true;
    yield* writeAccess.takeFor(version);
  } else if (writeAccess.holdsLock) yield* writeAccess.untilHandedOver();
  if (!conditions.proven) yield* conditions.untilProven();
  conditions.dependOn((version ?? database.startVersion).number);
}
