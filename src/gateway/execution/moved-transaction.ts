import { DqliteError } from '../../base/errors.ts';
import { firstKeyword } from '../../base/sql-kinds.ts';
import type { BoundText } from '../../sql/thread/messages.ts';
import type { ThreadStatement } from '../../sql/thread/sql-threads.ts';
import type { OpenDatabase } from '../sessions/open-database.ts';
import type { Session } from '../sessions/session.ts';
import type { ThreadRun } from '../sessions/thread-access.ts';
import type { Steps } from '../waiting/task.ts';
import { answerOf, nextMessage, sendRows, stateOf, type ThreadAnswer } from './thread-call.ts';

/**
 * What the client wants of a statement. `stream`: its rows while they are made. `rows`: its rows when it has ended. `details`:
 * the statement does not run.
 */
type Wanted = 'stream' | 'rows' | 'counts' | 'details';

/**
 * Moves the open explicit transaction to an SQL thread, because this statement is too long for the main thread. The thread runs
 * the transaction again up to the statement. Undefined: the rows are sent.
 * @throws DqliteError `notRepeated` when the transaction is lost on the way, or the failure of the statement
 */
export function* moveTransaction(
  session: Session,
  open: OpenDatabase,
  text: BoundText,
  wanted: Wanted,
): Steps<ThreadAnswer | undefined> {
  const { sent } = open.threads;
  const answer = yield* repeatOnThread(session, open, text);
  if (wanted === 'details') return answer;
  const how = { ...howFor(wanted), sent: wanted === 'stream' ? sent : undefined };
  return yield* finish(session, open, open.threads.next(text, how), wanted);
}

/**
 * The first half of a move: a thread repeats the transaction, and compiles the statement. The client's INTERRUPT is meant for
 * the statement alone, so it does not stop this half.
 */
function* repeatOnThread(
  session: Session,
  open: OpenDatabase,
  text: BoundText,
): Steps<ThreadAnswer> {
  const { connection, threads } = open;
  const chosen = threads.version;
  let unpin: (() => void) | undefined;
  let running: ThreadStatement | undefined;
  try {
    // The main thread may have stopped a write before SQLite could compare the versions.
    if (open.holdsLock) open.writeAccess.checkUnchanged(chosen);
    const version = chosen ?? open.head;
    unpin = open.pin(version);
    open.rollBackHere();
    const state = yield* stateOf(session, open);
    running = threads.hold(text.sql, version, chosen !== undefined, state);
    const done = yield* nextMessage(session, open, running, false);
    if (done.type !== 'done') throw DqliteError.of('engineRestarted');
    return { done, rows: undefined };
  } catch (error) {
    const isOpen = running === undefined ? !connection.autocommit : isHeld(running);
    throw isOpen ? error : lostOnTheWay(open, error);
  } finally {
    unpin?.();
    if (running !== undefined && isHeld(running)) threads.moves = false;
    else if (connection.autocommit) open.releaseMoved();
    else open.releaseLock();
  }
}

/** The thread has the transaction, and is ready for its next statement. */
function isHeld({ open, unfinished }: ThreadStatement): boolean {
  return open && !unfinished;
}

/** Runs a statement of a session whose transaction is on an SQL thread. Undefined: the rows are sent. */
export function* runMoved(
  session: Session,
  open: OpenDatabase,
  text: BoundText,
  wantsRows: boolean,
): Steps<ThreadAnswer | undefined> {
  const effect =
    effects.get(firstKeyword(text.sql)) ?? (yield* compiledEffect(session, open, text));
  yield* open.beginMoved(effect === 'writes');
  const rows = effect === 'reads' ? 'stream' : 'rows';
  const wanted = wantsRows ? rows : 'counts';
  const goesOn = wanted === 'counts' && open.holdsLock;
  open.threads.forgetStart();
  const running = open.threads.next(text, { ...howFor(wanted), goesOn });
  return yield* finish(session, open, running, wanted);
}

/** Describes the first statement of a text to a session whose transaction is on an SQL thread. */
export function* inspectMoved(
  session: Session,
  open: OpenDatabase,
  text: BoundText,
): Steps<ThreadAnswer | undefined> {
  yield* open.beginMoved(false);
  const running = open.threads.next(text, howFor('details'));
  return yield* finish(session, open, running, 'details');
}

function howFor(wanted: Wanted): Pick<ThreadRun, 'kind' | 'rows'> {
  const kinds = { stream: 'read', rows: 'write', counts: 'write', details: 'inspect' } as const;
  return { kind: kinds[wanted], rows: wanted === 'stream' || wanted === 'rows' };
}

function* finish(
  session: Session,
  open: OpenDatabase,
  running: ThreadStatement,
  wanted: Wanted,
): Steps<ThreadAnswer | undefined> {
  // A read never ends a transaction in SQLite. Here it does when it ends with its thread, and the client has to hear of that.
  const onlyReads = wanted === 'stream' || wanted === 'details';
  try {
    if (wanted !== 'stream') return yield* answerOf(session, open, running);
    yield* sendRows(session, open, running);
    // After an INTERRUPT: the next statement can only begin when this one has ended.
    while (running.unfinished) yield* untilNext(session, open, running);
    if (!running.open)
      open.rolledBackBy = DqliteError.of('notRepeated', 'a query did not stop in time');
    return undefined;
  } catch (error) {
    // When the session has stopped waiting, nobody knows what the statement has done to the transaction.
    if (running.unfinished || (error instanceof DqliteError && error.code === 'notRepeated')) {
      open.releaseMoved();
      throw lostOnTheWay(open, error);
    }
    throw onlyReads && !running.open ? lostOnTheWay(open, error) : error;
  } finally {
    if (!running.open) open.releaseMoved();
  }
}

function* untilNext(session: Session, open: OpenDatabase, running: ThreadStatement): Steps {
  try {
    yield* nextMessage(session, open, running);
  } catch (error) {
    if (running.unfinished) throw error;
  }
}

/** The error for a client whose transaction is gone, although `cause` alone would let it think that only a statement has failed. */
function lostOnTheWay(open: OpenDatabase, cause: unknown): unknown {
  // These errors say that the client has to open the database again.
  if (!(cause instanceof DqliteError) || open.lost || cause.code === 'engineRestarted')
    return cause;
  if (cause.code !== 'notRepeated') return DqliteError.of('notRepeated', cause.message);
  open.threads.movesEarly = true;
  return cause;
}

/** `reads`: the statement has rows, and changes nothing. `writes`: it needs the write lock. `controls`: neither. */
type Effect = 'reads' | 'writes' | 'controls';

/** The first keywords that leave no doubt. They save a question to the thread. */
const effects = new Map<string, Effect>([
  ['SELECT', 'reads'],
  ['VALUES', 'reads'],
  ['INSERT', 'writes'],
  ['REPLACE', 'writes'],
  ['UPDATE', 'writes'],
  ['DELETE', 'writes'],
  ['COMMIT', 'controls'],
  ['END', 'controls'],
  ['ROLLBACK', 'controls'],
  ['SAVEPOINT', 'controls'],
  ['RELEASE', 'controls'],
]);

/** Asks SQLite on the thread what the first statement of a text does. */
function* compiledEffect(session: Session, open: OpenDatabase, text: BoundText): Steps<Effect> {
  const details = (yield* inspectMoved(session, open, text))?.done.details;
  if (details === undefined) throw DqliteError.of('engineRestarted');
  // PRAGMA optimize decides only while it runs whether it writes.
  if (!details.readOnly || details.analyzes) return 'writes';
  return details.columns.length > 0 ? 'reads' : 'controls';
}
