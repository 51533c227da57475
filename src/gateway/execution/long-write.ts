import type { Timer } from '../../base/clock.ts';
import { DqliteError } from '../../base/errors.ts';
import type { ThreadStatement } from '../../sql/thread/sql-threads.ts';
import { TouchedPages } from '../../vfs/versions/touched-pages.ts';
import type { Steps } from '../waiting/task.ts';
import type { Stopped } from './attempt.ts';
import type { ExecutionContext } from './context.ts';
import type { ThreadCall, ThreadResult } from './thread-call.ts';
import { longStatement, restartOnThread } from './thread-call.ts';

/*
 * A write that is too long for the main thread runs optimistically. It starts without the write
 * lock, so that it does not block other writers, and takes the lock when it finishes. If a page
 * that it touched has changed in the meantime, it is retried, possibly holding the lock for the
 * whole run.
 */

/**
 * How many times a long write is attempted optimistically (without the write lock) before it takes
 * the lock. Another optimistic attempt is made only if the conflict was on page 1, which changes
 * whenever another writer grows the database.
 */
const maxAttempts = 3;

/**
 * How long a write may run optimistically, without the write lock, before it acquires the lock. The
 * longer it runs, the more likely another writer is to change a page that it depends on.
 */
const maxOptimisticMs = 1000;

interface Write {
  readonly context: ExecutionContext;
  readonly stopped: Stopped;
  readonly wantsRows: boolean;
}

/** Runs an autocommit write on an SQL thread. */
export function* writeOnThread(
  context: ExecutionContext,
  stopped: Stopped,
  wantsRows: boolean,
): Steps<ThreadResult> {
  const { running, sqlThreads, writeAccess } = context;
  // A write that has only moved for foreign code is probably short, and so keeps the lock. So does one
  // whose second attempt would find the state in which the first has left the session's C extensions.
  const isShort = sqlThreads?.hasForeignCode === true && !running.overBudget;
  if (isShort || sqlThreads?.keepsSessions === true)
    return yield* writeLocked({ context, stopped, wantsRows });
  writeAccess.release();
  return yield* writeAccess.asOnlyLongWrite(() => writeLong({ context, stopped, wantsRows }));
}

function* writeLong(write: Write): Steps<ThreadResult> {
  const { writeAccess } = write.context;
  for (let attempts = 0; attempts < maxAttempts; attempts++) {
    writeAccess.release();
    const result = yield* writeOptimistically(write);
    if (result === 'needs the lock') break;
    if (result !== 'again') return result;
  }
  return yield* writeLocked(write);
}

function* writeLocked(write: Write): Steps<ThreadResult> {
  yield* write.context.writeAccess.take();
  const call = yield* start(write, false);
  try {
    return yield* call.finish();
  } finally {
    call.running.interrupt();
  }
}

function start({ context, stopped, wantsRows }: Write, isOptimistic: boolean): Steps<ThreadCall> {
  const how = { kind: 'write', rows: wantsRows, isOptimistic, notesPages: isOptimistic } as const;
  return restartOnThread(context, stopped, () =>
    longStatement(context, stopped.text, context.database.head, how, stopped),
  );
}

/**
 * Runs a write without holding the write lock. An attempt that conflicts has no effect, and the
 * return value tells the caller whether to retry or to take the lock.
 */
function* writeOptimistically(write: Write): Steps<ThreadResult | 'again' | 'needs the lock'> {
  const { context } = write;
  const { database, tally, writeAccess } = context;
  const { rowsSent } = tally;
  const call = yield* start(write, true);
  const result = yield* resultInTime(context, call);
  if (result === undefined) return 'needs the lock';
  const { touched, written } = result.done;
  if (written !== undefined) {
    yield* writeAccess.take();
    const since = call.running.version.number;
    const changed = new TouchedPages(touched).firstChangedIn(database.store, database.head, since);
    if (changed !== 0) {
      written.spill?.close();
      tally.rowsSent = rowsSent;
      // A conflict on any page other than page 1 is likely to recur, because the session that wrote
      // to the same table will probably do so again.
      return changed === 1 ? 'again' : 'needs the lock';
    }
  }
  yield* call.accept(result.done);
  return result;
}

/** Waits for the result. Returns undefined if the write was interrupted for taking too long. */
function* resultInTime(
  context: ExecutionContext,
  call: ThreadCall,
): Steps<ThreadResult | undefined> {
  const { conditions, connection, requester } = context;
  const { running } = call;
  const counts = connection.counts();
  const watch = new LockMonitor(context, running);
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
    // Even an error may have been caused by a row that is not committed yet, so the response must
    // always wait until Raft has committed the database version that the write read.
    conditions.dependOn(running.version.number);
  }
}

/**
 * Monitors a write that runs without the write lock, and acquires the lock on its behalf once it
 * has run for too long. If it is too late for that to save the write from being retried, this class
 * interrupts the write instead.
 */
class LockMonitor {
  /** True if the write was interrupted for running too long. */
  isLate = false;
  readonly #context: ExecutionContext;
  readonly #running: ThreadStatement;
  #timer: Timer;

  constructor(context: ExecutionContext, running: ThreadStatement) {
    this.#context = context;
    this.#running = running;
    this.#timer = context.clock.after(maxOptimisticMs, () => this.#check());
  }

  cancel(): void {
    this.#timer.cancel();
  }

  #check(): void {
    const { clock, writeAccess } = this.#context;
    const { beganAt, running, version } = this.#running;
    if (!running) return;
    const now = clock.now();
    // Time spent waiting for a free thread does not count toward the limit.
    const leftMs = (beganAt ?? now) + maxOptimisticMs - now;
    if (leftMs > 0) {
      this.#timer = clock.after(leftMs, () => this.#check());
      return;
    }
    if (writeAccess.tryTakeEarly(version)) return;
    this.isLate = true;
    this.#running.interrupt();
  }
}
