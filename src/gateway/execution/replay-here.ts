import { DqliteError } from '../../base/errors.ts';
import type { Settings } from '../../sql/connection-settings.ts';
import { replayStatement } from '../../sql/replay.ts';
import type { RecordedStatement } from '../../sql/thread/messages.ts';
import type { Version } from '../../vfs/versions/version.ts';
import { type ExecutionContext, sessionSurvives } from './context.ts';

/**
 * Replays statements on the session's own connection. Returns the error of the first one that fails
 * or gives a different result, and its table.
 * @param canMove whether the limits of the main thread apply
 */
export function replayHere(
  { connection, format, repeated, running }: ExecutionContext,
  texts: readonly RecordedStatement[],
  canMove: boolean,
): { readonly error: DqliteError; readonly table: string | undefined } | undefined {
  const counts = connection.counts();
  let present: RecordedStatement | undefined;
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

/**
 * Begins a transaction that has only read again, with its savepoints and settings but no reads.
 * @param version its new snapshot, if it is to have one
 */
export function restart(
  context: ExecutionContext,
  version: Version | undefined,
  settings: Settings,
): void {
  const { connection, transaction } = context;
  const texts = transaction.replay.texts.filter(({ isCheck }) => !isCheck);
  const begin = (): void => {
    const failure = replayHere(context, texts, false);
    if (failure !== undefined) throw failure.error;
  };
  transaction.rewind();
  try {
    if (version === undefined) begin();
    else connection.startOn(version, begin);
    connection.applySettings(settings);
  } catch (error) {
    if (sessionSurvives(context, error)) transaction.abort(error);
    throw error;
  }
}
