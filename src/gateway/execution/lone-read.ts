import type { Statement } from '../../sql/engine.ts';
import type { Version } from '../../vfs/versions/version.ts';
import type { Steps } from '../waiting/task.ts';
import type { Stopped } from './attempt.ts';
import { type ExecutionContext, sessionSurvives } from './context.ts';
import { readOnThread } from './thread-call.ts';

/**
 * Returns true if the open transaction has made no changes. A long read then needs only its
 * snapshot, so it can run on an SQL thread while the transaction stays on the main thread.
 */
export function readsAlone({ connection, transaction }: ExecutionContext): boolean {
  return !transaction.replay.hasWritten && connection.transactionState('any') !== 'write';
}

/** Streams such a read from an SQL thread, and records it in the transaction. */
export function* readAlone(
  context: ExecutionContext,
  statement: Statement,
  stopped: Stopped,
  snapshot: Version,
): Steps {
  const { record, transaction } = context;
  transaction.limitValidation('replayOnThread');
  try {
    const isWhole = yield* readOnThread(context, stopped, snapshot, (bytes, count) =>
      record.addRows(bytes, count, false),
    );
    if (isWhole) record.addRows(new Uint8Array(0), 0, true);
    record.ran(statement, stopped.text, true);
  } catch (error) {
    if (sessionSurvives(context, error)) record.failed(statement, stopped.text, true, error);
    throw error;
  }
}
