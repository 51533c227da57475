import { DqliteError, type ErrorName } from '../../base/errors.ts';
import { isBlankFrom } from '../../base/sql-statements.ts';
import { rowsAffectedBy } from '../../sql/rows-affected.ts';
import { cacheKey } from '../../sql/statement-cache.ts';
import type { StatementSource } from '../../sql/statement-source.ts';
import type { LastStep } from '../../sql/thread/messages.ts';
import type { OpenDatabase } from '../sessions/open-database.ts';
import type { Session } from '../sessions/session.ts';
import type { Steps } from '../waiting/task.ts';
import { query } from './query.ts';

/**
 * How long a request runs before it yields to other sessions. A batch's slice is shorter, because the
 * HTTP server formats the results in the same turn of the event loop.
 */
export const sliceMs = { text: 5, batch: 1 } as const;

const silent: LastStep = { isSilent: true, rowsAffected: 0n };

export interface RunOptions {
  /** The error if leadership is lost while the request has yielded. */
  readonly ifLost: ErrorName;
  /** Called whenever statements have succeeded. Returns true to leave the rest unrun. */
  readonly isOver?: () => boolean;
  /** For a batch, the fields of the same names in its request. */
  readonly maxBytes?: number;
  readonly following?: number;
}

/**
 * Runs statements in order until one fails, each in its own transaction unless one is open. Answers
 * each step of a batch but the last, which it returns.
 */
export function* runStatements(
  session: Session,
  open: OpenDatabase,
  source: StatementSource,
  { following = 0, ifLost, isOver, maxBytes = Number.POSITIVE_INFINITY }: RunOptions,
): Steps<LastStep> {
  const { connection, executor, observer, tally, transaction } = open;
  const { responses } = session;
  const { clock } = session.shared;
  const { steps } = source;
  const limitBytes = responses.writtenBytes + maxBytes;
  const turnMs = steps === undefined ? sliceMs.text : sliceMs.batch;
  let pauseAt = clock.now() + turnMs;
  for (;;) {
    observer?.startNext();
    if (steps) transaction.expect(steps.remaining + following, steps.remainingBytes);
    const onThread = executor.runSteps(source, limitBytes - responses.writtenBytes);
    const last = yield* onThread ?? runNext(session, open, source);
    const isFull = source.endsText && responses.writtenBytes > limitBytes;
    if (isOver?.() || source.isDone || isFull) return last;
    // An interrupted query ends without an error, and must not be followed by a COMMIT.
    if (steps && session.input.interrupted) throw DqliteError.of('interrupted');
    if (open.conditions.isDelayed) yield* open.conditions.untilMet();
    observer?.finishEarly(tally.rowsSent);
    tally.rowsSent = 0;
    if (!last.isSilent) {
      const lastInsertId = connection.lastInsertRowid();
      responses.write({ kind: 'stepRan', lastInsertId, rowsAffected: last.rowsAffected });
    }
    if (clock.now() < pauseAt && !(steps && responses.full)) continue;
    const hasOutput = steps && (responses.writer.length > 0 || responses.full);
    yield* hasOutput ? session.sendSlice('interrupted') : session.yieldToOthers(ifLost);
    pauseAt = clock.now() + turnMs;
  }
}

function* runNext(session: Session, open: OpenDatabase, source: StatementSource): Steps<LastStep> {
  const { connection, executor } = open;
  source.nextText();
  if (source.isSilent) {
    if (!source.endsText) yield* executor.runText(source) ?? runHere(session, open, source);
    return silent;
  }
  const { cursor, sql } = source;
  const before = connection.counts();
  const parameters = cursor.rest;
  const running = query(session, { kind: 'querySql', schema: 1, database: 0n, sql, parameters });
  if (running !== undefined) yield* running;
  source.advance(sql.length);
  return { isSilent: false, rowsAffected: rowsAffectedBy(sql, before, connection.counts()) };
}

/** Runs one statement without its rows. It is cached if it is its whole text. */
function* runHere(
  { shared }: Session,
  { executor, statements }: OpenDatabase,
  source: StatementSource,
): Steps {
  const { cursor, offset, sql } = source;
  const text = offset === 0 ? cacheKey(sql, shared.limits.maxTextBytesHere) : undefined;
  const cached = text === undefined ? undefined : statements.texts.take(text);
  const { statement, tail } = cached
    ? { statement: cached, tail: sql.length }
    : yield* executor.compile(sql, offset, 'run');
  if (statement === undefined) return source.advance(sql.length);
  try {
    yield* executor.run({ statement, cursor, isLast: isBlankFrom(sql, tail), wantsRows: false });
  } finally {
    statements.texts.giveBack(tail >= sql.length ? text : undefined, statement);
  }
  source.advance(tail);
}
