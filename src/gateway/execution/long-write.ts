import type { Timer } from '../../base/clock.ts';
import { DqliteError } from '../../base/errors.ts';
import type { BoundText } from '../../sql/thread/messages.ts';
import type { ThreadStatement } from '../../sql/thread/sql-threads.ts';
import type { Version } from '../../vfs/versions/version.ts';
import type { OpenDatabase } from '../sessions/open-database.ts';
import type { Session } from '../sessions/session.ts';
import type { Steps } from '../waiting/task.ts';
import { accept, answerOf, resultOf, stateOf, type ThreadAnswer } from './thread-call.ts';

/*
 * A write that is too long for the main thread first runs while others write, so that they do not wait for it. At its end it takes the write
 * lock. If others have changed a page that it has touched, it runs again, and may have to keep the lock while it runs.
 */

/** How often a write runs without the lock when others make the database larger, which changes its first page. */
const mostAttempts = 3;

/** A write that takes longer gets the lock: sooner or later others would change a page that it needs. */
const longestBesideMs = 1000;

/** A write, and who wants it. */
interface Write {
  readonly session: Session;
  readonly open: OpenDatabase;
  readonly text: BoundText;
  /** The client wants its rows. */
  readonly rows: boolean;
}

/** Runs a write on an SQL thread. It is no part of an explicit transaction, and the session has the write lock. */
export function* writeOnThread(
  session: Session,
  open: OpenDatabase,
  text: BoundText,
  rows: boolean,
): Steps<ThreadAnswer> {
  const write = { session, open, text, rows };
  open.releaseLock();
  try {
    return yield* open.writeAccess.inTurn(() => writeInTurn(write));
  } finally {
    open.releaseLock();
  }
}

function* writeInTurn(write: Write): Steps<ThreadAnswer> {
  const { open } = write;
  for (let attempts = 0; attempts < mostAttempts; attempts++) {
    open.releaseLock();
    const answer = yield* writeBeside(write);
    if (answer === 'needs the lock') break;
    if (answer !== 'again') return answer;
  }
  yield* open.writeAccess.take();
  return yield* writeAlone(write);
}

/** The session has the write lock. */
function* writeAlone({ open, rows, session, text }: Write): Steps<ThreadAnswer> {
  const state = yield* stateOf(session, open);
  const running = open.threads.run(text, open.head, state, { kind: 'write', rows });
  try {
    return yield* answerOf(session, open, running);
  } finally {
    running.interrupt();
  }
}

/** Runs a write without the lock. When that was in vain, nothing has happened yet, and the result says what to do next. */
function* writeBeside(write: Write): Steps<ThreadAnswer | 'again' | 'needs the lock'> {
  const { open, session } = write;
  const { rowsSent } = open;
  const result = yield* resultBeside(write);
  if (result === undefined) return 'needs the lock';
  const { answer, version } = result;
  const { written } = answer.done;
  const changed =
    written?.touched === undefined
      ? 0
      : yield* open.writeAccess.takeAfter(version, written.touched);
  if (changed === 0) {
    yield* accept(session, open, answer);
    return answer;
  }
  written?.spill?.close();
  open.rowsSent = rowsSent;
  // Whoever writes to the same table will probably do it again.
  return changed === 1 ? 'again' : 'needs the lock';
}

interface BesideResult {
  readonly answer: ThreadAnswer;
  /** What the write has read. */
  readonly version: Version;
}

/** Undefined: the write has taken long, and was stopped. */
function* resultBeside(write: Write): Steps<BesideResult | undefined> {
  const { open, rows, session, text } = write;
  const counts = open.connection.counts();
  const state = yield* stateOf(session, open);
  const how = { kind: 'write', rows, isOptimistic: true } as const;
  const running = open.threads.run(text, open.head, state, how);
  const watch = new LockWatch(write, running);
  try {
    const answer = yield* resultOf(session, open, running);
    return { answer, version: running.version };
  } catch (error) {
    const hasStopped = watch.isLate && !running.running && error instanceof DqliteError;
    if (!hasStopped || session.input.interrupted) throw error;
    open.connection.setCounts(counts);
    return undefined;
  } finally {
    watch.cancel();
    running.interrupt();
    // A failure may come from a row that is not committed yet.
    open.dependOn(running.version.number);
  }
}

/** Takes the lock for a write that runs for long, or stops it if it would have to run again anyway. */
class LockWatch {
  /** The write was stopped. */
  isLate = false;
  readonly #write: Write;
  readonly #running: ThreadStatement;
  #timer: Timer;

  constructor(write: Write, running: ThreadStatement) {
    this.#write = write;
    this.#running = running;
    this.#timer = this.#after(longestBesideMs);
  }

  cancel(): void {
    this.#timer.cancel();
  }

  #after(ms: number): Timer {
    return this.#write.session.shared.clock.after(ms, () => this.#look());
  }

  #look(): void {
    const { beganAt, running } = this.#running;
    if (!running) return;
    const now = this.#write.session.shared.clock.now();
    // The time in which it waits for a thread does not count.
    const leftMs = (beganAt ?? now) + longestBesideMs - now;
    if (leftMs > 0) {
      this.#timer = this.#after(leftMs);
      return;
    }
    if (this.#write.open.writeAccess.tryTakeEarly(this.#running.version)) return;
    this.isLate = true;
    this.#running.interrupt();
  }
}
