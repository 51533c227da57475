import { DqliteError } from '../base/errors.ts';
import type { Handlers } from '../gateway/requests/handlers.ts';
import { waitForPromise } from '../gateway/waiting/waits.ts';
import { parseUsageBatch } from '../protocol/usage-batch.ts';
import type { ClusterUsageMeter } from './cluster-usage-meter.ts';
import { recordUsage } from './record-usage.ts';

/** Creates the handlers for the requests that concern the usage meter. */
export function usageHandlers(
  meter: Pick<ClusterUsageMeter, 'send'>,
): Handlers<'addUsage' | 'sendUsage' | 'finalUsage'> {
  return {
    *addUsage(session, { batch, format }) {
      checkFormat(format);
      const recorded = recordUsage(session.shared.machine, parseUsageBatch(batch));
      yield* session.task.pause((waiter) => waitForPromise(recorded, waiter), undefined);
      session.reply({ kind: 'empty', unused: 0n });
    },
    *sendUsage(session, { filename, format }) {
      checkFormat(format);
      const sent = meter.send(filename || undefined).then(() => {});
      yield* session.task.pause((waiter) => waitForPromise(sent, waiter), undefined);
      session.reply({ kind: 'empty', unused: 0n });
    },
    finalUsage(session, { format }): undefined {
      checkFormat(format);
      session.reply({ kind: 'report', format: 0n, report: JSON.stringify(session.finalTotals) });
    },
  };
}

function checkFormat(format: bigint): void {
  if (format !== 0n) throw DqliteError.of('badFormatVersion');
}
