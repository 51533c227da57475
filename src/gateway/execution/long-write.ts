import type { Timer } from '../../base/clock.ts';
import { DqliteError } from '../../base/errors.ts';
import type { Done } from '../../sql/thread/messages.ts';
import type { ThreadStatement } from '../../sql/thread/sql-threads.ts';
import type { Steps } from '../waiting/task.ts';
import type { StatementResult, Stopped } from './attempt.ts';
import type { ExecutionContext } from './context.ts';
import { type Handoff, submit, type ThreadCall } from './thread-call.ts';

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

/** An autocommit write that the main thread has abandoned. */
export interface Write extends Handoff {
  readonly stopped: Stopped;
  readonly wantsRows: boolean;
}

export function* writeLocked(context: ExecutionContext, write: Write): Steps<StatementResult> {
  yield* context.writeAccess.take();
  const mode = { kind: 'write', rows: write.wantsRows } as const;
  const call = yield* submit(context, write.stopped.text, 'head', mode, write);
  try {
    return yield* call.accept(yield* call.result());
  } finally {
    call.running.interrupt();
  }
}

export function writeOptimistically(
  context: ExecutionContext,
  write: Write,
): Steps<StatementResult> {
  const { writeAccess } = context;
  writeAccess.release();
  return writeAccess.asOnlyLongWrite(function* () {
    const mode = { kind: 'write', rows: write.wantsRows, notesPages: true } as const;
    for (let attempts = 0; attempts < maxAttempts; attempts++) {
      writeAccess.release();
      const call = yield* submit(context, write.stopped.text, 'head', mode, write);
      const done = yield* resultInTime(context, call);
      if (done === undefined) break;
      const changed = yield* call.conflictOf(done);
      if (changed === 0) return yield* call.accept(done);
      // A conflict on any page other than page 1 is likely to recur, because the session that wrote
      // to the same table will probably do so again.
      if (changed !== 1) break;
    }
    return yield* writeLocked(context, write);
  });
}

/** Waits for the result. Returns undefined if the write was interrupted for taking too long. */
function* resultInTime(context: ExecutionContext, call: ThreadCall): Steps<Done | undefined> {
  const { connection, requester } = context;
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
