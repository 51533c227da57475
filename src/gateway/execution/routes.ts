import { assertSession } from '../../base/assert.ts';
import { onlyReads, pragmaOf } from '../../base/sql-kinds.ts';
import { noParameters } from '../../protocol/parameters.ts';
import type { Done } from '../../sql/thread/messages.ts';
import type { Version } from '../../vfs/versions/version.ts';
import type { Steps } from '../waiting/task.ts';
import type { Call, StatementResult, TooLongAttempt } from './attempt.ts';
import { sent, streams, workOf } from './attempt.ts';
import { type ExecutionContext, sessionSurvives } from './context.ts';
import { readAlone, viewOfTransaction } from './lone-read.ts';
import { writeLocked, writeOptimistically } from './long-write.ts';
import { describing, MovedTransaction } from './moved-transaction.ts';
import { place, type StatementFacts } from './placement.ts';
import { submit } from './thread-call.ts';
import { upgrade } from './upgrade.ts';

/* Takes statements to SQL threads, along the routes that `place` chooses. */

/** Restarts a statement that the main thread has abandoned. */
export function* runOnThread(
  context: ExecutionContext,
  call: Call,
  { pinned, stopped }: Omit<TooLongAttempt, 'kind'>,
): Steps<StatementResult> {
  const { connection, database, facts, tally, transaction, writeAccess } = context;
  const { obstacle, sentRows, text } = stopped;
  const own = 'statement' in call ? call.statement : undefined;
  const wantsRows = 'text' in call || call.wantsRows;
  // PRAGMA optimize may look like a read, but an SQL thread keeps only the changes of a write.
  const analyzes = own?.analyzes === true && !sentRows && connection.readOnlyFor === undefined;
  const isQuery = streams(call) && !analyzes;
  const work = isQuery || own === undefined ? 'query' : workOf(own);
  connection.session.hasReachedForeignCode ||= transaction.isOpen && obstacle === 'foreignCode';
  try {
    const usesTemporary =
      (transaction.isOpen && !isQuery) || mayUseTemporary(context, text.sql, own?.connectionBound);
    const handoff = { stopped, usesTemporary, wantsRows };
    let statement: StatementFacts = { work, obstacle, usesTemporary };
    let route = place(statement, transaction.state, facts);
    if (route === 'alone') {
      const { isOpen } = transaction;
      const view = isOpen
        ? viewOfTransaction(context, stopped)
        : { version: pinned ?? database.committed };
      if (view && (yield* readAlone(context, isOpen ? own : undefined, handoff, view))) return sent;
      statement = view ? { ...statement, work: 'write' } : { ...statement, lacksView: true };
      route = place(statement, transaction.state, facts);
    }
    if (route === 'locked' || route === 'optimistic') {
      tally.writes ||= isQuery;
      return yield* (route === 'locked' ? writeLocked : writeOptimistically)(context, handoff);
    }
    const snapshot = connection.concurrent?.version() ?? connection.version ?? stopped.version;
    if (route === 'lockAndMove') {
      try {
        yield* upgrade(context, text.sql, false);
      } catch (error) {
        // The transaction cannot continue: stopping a write made SQLite roll it back, and a read may
        // have sent rows that were not recorded.
        if (sessionSurvives(context, error)) transaction.abort(error);
        throw error;
      }
    } else if (analyzes && !connection.concurrent) yield* writeAccess.takeFor(snapshot);
    yield* move(context, text.sql, route === 'lockAndMove' ? 'head' : snapshot);
    const thread = transaction.thread();
    assertSession(thread !== undefined, 'the transaction has moved');
    return yield* thread.run(text, { kind: isQuery ? 'read' : 'write', rows: wantsRows }, stopped);
  } finally {
    if (pinned !== undefined) database.unpin(pinned);
  }
}

/** Compiles and describes the first statement of `sql`, which the main thread cannot compile. */
export function* describeOnThread(context: ExecutionContext, sql: Uint8Array): Steps<Done> {
  const { connection, facts, transaction } = context;
  const thread = transaction.thread();
  if (thread !== undefined) return yield* thread.describe(sql);
  // A pragma may take effect when it is compiled, so it belongs to its transaction.
  const work = onlyReads(sql) ? 'query' : pragmaOf(sql) ? 'other' : 'write';
  const obstacle = connection.session.hasReachedForeignCode ? 'foreignCode' : 'length';
  const usesTemporary = mayUseTemporary(context, sql);
  const statement = { work, obstacle, isOnlyCompiled: true, usesTemporary } as const;
  const route = place(statement, transaction.state, facts);
  if (route === 'lockAndMove') {
    yield* upgrade(context, sql, false);
    return yield* move(context, sql, 'head');
  }
  const snapshot = connection.concurrent?.version() ?? connection.version;
  if (route !== 'alone') return yield* move(context, sql, snapshot);
  const call = yield* submit(context, { sql, ...noParameters }, snapshot, describing, statement);
  try {
    return yield* call.result();
  } finally {
    call.running.interrupt();
  }
}

/**
 * Moves the transaction to a thread, and describes the first statement of `sql` there.
 * @param snapshot `head` for a transaction that has just been upgraded, which the replay validates
 */
export function move(
  context: ExecutionContext,
  sql: Uint8Array,
  snapshot: Version | 'head' | undefined,
): Steps<Done> {
  const moved = new MovedTransaction(context, snapshot === 'head');
  return moved.start(sql, snapshot === 'head' ? context.database.head : snapshot);
}

function mayUseTemporary(
  { connection, sqlThreads }: ExecutionContext,
  sql: Uint8Array,
  isConnectionBound = false,
): boolean {
  if (!connection.hasTemporary) return false;
  // C extensions run queries of their own.
  const isStateful = sqlThreads.foreignCode === 'stateful';
  return isConnectionBound || isStateful || connection.mayUseTemporary(sql);
}
