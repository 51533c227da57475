import type { Timer } from '../../base/clock.ts';
import { DqliteError } from '../../base/errors.ts';
import type { ThreadStatement } from '../../sql/thread/sql-threads.ts';
import { TouchedPages } from '../../vfs/versions/touched-pages.ts';
import type { Steps } from '../waiting/task.ts';
import type { Stopped } from './attempt.ts';
import type { ExecutionContext } from './context.ts';
import type { ThreadAnswer, ThreadCall } from './thread-call.ts';
import { longStatement, startOnThread } from './thread-call.ts';

/*
 * A write that is too long for the main thread is optimistic: it first runs while others write, so that they do not wait for it. At its end
 * it takes the write lock. If others have changed a page that it has touched, it runs again, and may have to keep the lock while it runs.
 */

/** How often a write runs without the lock when others make the database larger, which changes its first page. */
const mostAttempts = 3;

/** A write that takes longer gets the lock: sooner or later others would change a page that it needs. */
const longestOptimisticMs = 1000;

interface Write {
  readonly context: ExecutionContext;
  readonly stopped: Stopped;
  readonly wantsRows: boolean;
}

/** Runs a write on an SQL thread. It is no part of an explicit transaction, and the session has the write lock. */
export function* writeOnThread(
  context: ExecutionContext,
  stopped: Stopped,
  wantsRows: boolean,
): Steps<ThreadAnswer> {
  const { writeAccess } = context;
  writeAccess.release();
  return yield* writeAccess.asOnlyLongWrite(() => writeLong({ context, stopped, wantsRows }));
}

function* writeLong(write: Write): Steps<ThreadAnswer> {
  const { writeAccess } = write.context;
  for (let attempts = 0; attempts < mostAttempts; attempts++) {
    writeAccess.release();
    const answer = yield* writeOptimistically(write);
    if (answer === 'needs the lock') break;
    if (answer !== 'again') return answer;
  }
  yield* writeAccess.take();
  const call = yield* start(write, false);
  try {
    return yield* call.answer();
  } finally {
    call.running.interrupt();
  }
}

function start({ context, stopped, wantsRows }: Write, isOptimistic: boolean): Steps<ThreadCall> {
  const how = { kind: 'write', rows: wantsRows, isOptimistic, notesPages: isOptimistic } as const;
  return startOnThread(context, (state) => ({
    ...longStatement(context, stopped.text, context.database.head, how, stopped),
    // The rollback of the stopped write has ended `defer_foreign_keys`.
    state: { ...state, settings: stopped.preconditions?.settings ?? state.settings },
  }));
}

/** Runs a write without the lock. When that was in vain, nothing has happened yet, and the result says what to do next. */
function* writeOptimistically(write: Write): Steps<ThreadAnswer | 'again' | 'needs the lock'> {
  const { context } = write;
  const { database, tally, writeAccess } = context;
  const { rowsSent } = tally;
  const call = yield* start(write, true);
  const answer = yield* resultInTime(context, call);
  if (answer === undefined) return 'needs the lock';
  const { touched, written } = answer.done;
  if (written !== undefined) {
    yield* writeAccess.take();
    const since = call.running.version.number;
    const changed = new TouchedPages(touched).firstChangedIn(database.store, database.head, since);
    if (changed !== 0) {
      written.spill?.close();
      tally.rowsSent = rowsSent;
      // A session that writes to the same table will probably do it again.
      return changed === 1 ? 'again' : 'needs the lock';
    }
  }
  yield* call.accept(answer.done);
  return answer;
}

/** Undefined: the write has taken long, and was stopped. */
function* resultInTime(
  context: ExecutionContext,
  call: ThreadCall,
): Steps<ThreadAnswer | undefined> {
  const { conditions, connection, requester } = context;
  const { running } = call;
  const counts = connection.counts();
  const watch = new LockWatch(context, running);
  try {
    return yield* call.result();
  } catch (error) {
    const hasStopped = watch.isLate && !running.running && error instanceof DqliteError;
    if (!hasStopped || requester.input.interrupted) throw error;
    connection.setCounts(counts);
    return undefined;
  } finally {
    watch.cancel();
    running.interrupt();
    // A failure may come from a row that is not committed yet.
    conditions.dependOn(running.version.number);
  }
}

/** Takes the lock for a write that runs for long, or stops it if it would have to run again anyway. */
class LockWatch {
  /** The write was stopped. */
  isLate = false;
  readonly #context: ExecutionContext;
  readonly #running: ThreadStatement;
  #timer: Timer;

  constructor(context: ExecutionContext, running: ThreadStatement) {
    this.#context = context;
    this.#running = running;
    this.#timer = context.clock.after(longestOptimisticMs, () => this.#look());
  }

  cancel(): void {
    this.#timer.cancel();
  }

  #look(): void {
    const { clock, writeAccess } = this.#context;
    const { beganAt, running, version } = this.#running;
    if (!running) return;
    const now = clock.now();
    // The time in which it waits for a thread does not count.
    const leftMs = (beganAt ?? now) + longestOptimisticMs - now;
    if (leftMs > 0) {
      this.#timer = clock.after(leftMs, () => this.#look());
      return;
    }
    if (writeAccess.tryTakeEarly(version)) return;
    this.isLate = true;
    this.#running.interrupt();
  }
}
