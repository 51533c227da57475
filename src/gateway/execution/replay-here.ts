import { DqliteError } from '../../base/errors.ts';
import { outlastsTransaction, type Settings } from '../../sql/connection-settings.ts';
import type { RepeatedText } from '../../sql/thread/messages.ts';
import { replayStatement } from '../../sql/thread/replay.ts';
import type { ExecutionContext } from './context.ts';

/**
 * The outcome of replaying a transaction on the main thread.
 * - `repeated`: every statement gave the result that the client has seen.
 * - `differs`: one did not. `table` is the table that it uses, if known.
 * - `needsThread`: the replay is undecided, and may succeed on an SQL thread.
 * - `failed`: the replay is undecided, and the server has no SQL threads.
 */
export type Replayed =
  | { readonly kind: 'repeated' | 'needsThread' }
  | { readonly kind: 'differs'; readonly table: string | undefined }
  | { readonly kind: 'failed'; readonly error: DqliteError };

/**
 * Replays the session's transaction on its own connection, after that has been rolled back. Gives
 * up if that takes too long for the main thread.
 */
export function validateHere(context: ExecutionContext): Replayed {
  const { connection, sqlThreads, transaction } = context;
  const { texts } = transaction.replay;
  const canMove = sqlThreads !== undefined;
  // The connection's settings have changed since the transaction's first statement, and cannot be
  // reverted for a replay on this connection. An SQL thread can replay with the original
  // settings, because it uses a fresh connection.
  const settings = texts[0]?.preconditions.settings;
  if (settings !== connection.settings && lasting(settings) !== lasting(connection.settings))
    return canMove ? { kind: 'needsThread' } : { kind: 'differs', table: undefined };
  const failure = replayHere(context, texts, canMove);
  if (failure === undefined) return { kind: 'repeated' };
  const { error, table } = failure;
  // SQLite reports some stops as ordinary errors, which must not count as a different result.
  if (error.code === 'notRepeated' && !context.running.overBudget)
    return { kind: 'differs', table };
  // The replay may still succeed on an SQL thread, where it has more time, can block on disk
  // reads, and is subject to different limits.
  return canMove ? { kind: 'needsThread' } : { kind: 'failed', error };
}

/**
 * Replays statements on the session's own connection. Returns the error of the first one that fails
 * or gives a different result, and its table.
 * @param canMove whether the limits of the main thread apply
 */
export function replayHere(
  { connection, format, repeated, running }: ExecutionContext,
  texts: readonly RepeatedText[],
  canMove: boolean,
): { readonly error: DqliteError; readonly table: string | undefined } | undefined {
  const counts = connection.counts();
  let present: RepeatedText | undefined;
  let drift = 0n;
  running.start(canMove);
  connection.interruptsOnPageFault = canMove;
  try {
    for (const text of texts) {
      if (present !== undefined && running.mustStop()) throw DqliteError.of('interrupted');
      present = text;
      connection.confined = canMove;
      drift = replayStatement(connection, text, format, drift, repeated);
    }
    return undefined;
  } catch (error) {
    if (!(error instanceof DqliteError)) throw error;
    return { error, table: present?.table };
  } finally {
    running.stop();
    connection.takeFaultedSlot();
    connection.interruptsOnPageFault = false;
    connection.confined = false;
    connection.releaseSeed();
    connection.setCounts(counts);
  }
}

function lasting(settings: Settings = []): string {
  return settings.filter(outlastsTransaction).join(';');
}
