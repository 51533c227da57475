import { isWrite } from '../../sql/engine.ts';
import type { Version } from '../../vfs/versions/version.ts';
import { mayBePlainRead } from '../reads/read-connection.ts';
import type { Steps } from '../waiting/task.ts';
import type { Call } from './attempt.ts';
import type { ExecutionContext } from './context.ts';

/* When a statement may begin: a write needs the write lock, and a read a proof that this server's data is new enough. */

/** Admits a statement that may run at once, as nearly all do. When false, call `admit`. */
export function tryAdmit(context: ExecutionContext, call: Call): boolean {
  const { conditions, connection, tally, transaction, writeAccess } = context;
  if ('text' in call) return conditions.proven || !mayBePlainRead(call.text);
  if (!isWrite(call.statement))
    return !connection.writing && conditions.committed && conditions.proven;
  tally.writes = true;
  if (transaction.state.kind !== 'concurrent') return writeAccess.tryTake();
  connection.checkWrites();
  return true;
}

/** Waits until the statement may run. @throws DqliteError `busy`, `notLeader`, `leadershipLost`, `diskFull`, `tooManyDatabases` */
export function* admit(context: ExecutionContext, call: Call): Steps {
  const { conditions, connection, transaction, writeAccess } = context;
  // Before a read connection is taken: other sessions need it while this one waits.
  if ('text' in call) return yield* conditions.untilProven();
  const { statement } = call;
  if (isWrite(statement)) return yield* writeAccess.take();
  const endsWrites = connection.writing && statement.columnCount === 0;
  if (endsWrites) yield* writeAccess.untilHandedOver();
  // A read sees what earlier statements of the same request wrote.
  if (!transaction.isOpen && !conditions.committed) yield* conditions.untilCommitted();
  if (!conditions.proven) yield* conditions.untilProven();
}

/**
 * The same for work that SQLite on the main thread knows nothing of, in a transaction that sees `version`, if it has chosen one.
 * @throws DqliteError as `admit`, and SQLite's "database is locked" when others have written since that version
 */
export function* admitElsewhere(
  context: ExecutionContext,
  mayWrite: boolean,
  version: Version | undefined,
): Steps {
  const { conditions, connection, database, tally, writeAccess } = context;
  // A client that may only read needs no lock: the thread refuses what writes.
  if (mayWrite && connection.readOnlyFor === undefined) {
    tally.writes = true;
    yield* writeAccess.takeFor(version);
  } else if (writeAccess.holdsLock) yield* writeAccess.untilHandedOver();
  if (!conditions.proven) yield* conditions.untilProven();
  conditions.dependOn((version ?? database.startVersion).number);
}
