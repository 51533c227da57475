import type { Version } from '../../vfs/versions/version.ts';
import type { Steps } from '../waiting/task.ts';
import { type Attempt, type PausedRead, refused, sent } from './attempt.ts';
import type { ExecutionContext } from './context.ts';
import type { MainThread } from './main-thread.ts';

/**
 * A read flushes its rows and yields to other sessions each time it has buffered this many bytes.
 */
const sliceBytes = 16 * 1024;

/** Streams the remaining rows of a read on the main thread. All come from the same version. */
export function* finishRead(
  context: ExecutionContext,
  main: MainThread,
  read: PausedRead,
): Steps<Attempt> {
  const { conditions, connection, database, record, requester, running, tally } = context;
  const { call, shared, run } = read;
  const { cursor, statement } = call;
  const runsOn = shared?.connection ?? connection;
  let pinned: Version | undefined;
  let result: Attempt = sent;
  try {
    if (!read.hasRows) {
      if (!(yield* untilMayRespond(context, main, read))) return refused;
      tally.rowsSent += run.encode();
    }
    if (!run.isDone) {
      // An SQL thread may have to produce the remaining rows from the same version. A statement that
      // reads no table has none, and returns the same rows on any.
      pinned = runsOn.version ?? database.committed;
      conditions.dependOn(pinned.number);
      database.pin(pinned);
    }
    while (!run.isDone) {
      if (requester.responses.writer.length >= sliceBytes) {
        if (shared !== undefined) shared.paused = true;
        main.pause(runsOn);
        yield* requester.sendSlice('interrupted');
        if (requester.input.interrupted) break;
        // The statement uses the clock or the random number generator, and other sessions
        // advanced both while this read was paused. Continue on an SQL thread, which can rerun
        // the statement with the same time and random seed that produced the first rows.
        if (statement.volatile) {
          const stopped = record.stopped({ sql: statement.sql, ...cursor.bound }, 'length');
          result = { kind: 'tooLong', stopped, pinned };
          return result;
        }
        running.start(true);
      }
      tally.rowsSent += run.encode();
    }
    if (shared === undefined) record.ran(statement, cursor.bound, true);
  } catch (error) {
    const failed = main.afterError(call, shared, error);
    if (failed.kind === 'tooLong' && failed.pinned !== undefined) {
      if (pinned !== undefined) database.unpin(pinned);
      pinned = failed.pinned;
    }
    result = 'stopped' in failed ? { kind: 'tooLong', stopped: failed.stopped, pinned } : failed;
  } finally {
    if (pinned !== undefined && result.kind !== 'tooLong') database.unpin(pinned);
    main.end(statement, shared);
  }
  return result;
}

/** Returns false if the statement turns out to need the session's own connection. */
function* untilMayRespond(
  { conditions, connection }: ExecutionContext,
  main: MainThread,
  { shared, run }: PausedRead,
): Steps<boolean> {
  const { statement } = run;
  const runsOn = shared?.connection ?? connection;
  while (!conditions.mayRespond) {
    main.pause(runsOn);
    yield* conditions.untilMet();
    if (!statement.volatile) break;
    // Restart the statement, because it uses the clock or the random number generator, and
    // another session may have advanced them during the wait.
    statement.reset();
    main.start(runsOn, statement, true);
    if (shared === undefined) run.start();
    else if (!shared.start(run)) return false;
  }
  return true;
}
