import { DqliteError } from '../base/errors.ts';
import type { Session } from '../gateway/sessions/session.ts';
import type { Steps } from '../gateway/waiting/task.ts';
import { waitForPromise, waitForTurn } from '../gateway/waiting/waits.ts';
import type { RequestOf } from '../protocol/requests.ts';
import type { ServerStatistics } from './server-statistics.ts';

/** Other sessions get a turn after this many statements have been encoded. */
const statementsPerTurn = 250;

/** Sends this server's statement statistics to another member, or resets them. */
export function* serveStatistics(
  statistics: ServerStatistics,
  session: Session,
  request: RequestOf<'statistics'>,
): Steps {
  if (request.format !== 0n) throw DqliteError.of('badFormatVersion');
  const { shared } = session;
  const name = request.filename === '' ? undefined : request.filename;
  const lines: string[] = [];
  if (request.resets !== 0n) statistics.reset(name);
  else {
    let isCurrent = false;
    const proof = shared.provesCurrent().then((result) => {
      isCurrent = result;
    });
    yield* session.task.pause((waiter) => waitForPromise(proof, waiter), undefined);
    for (const statement of statistics.statementsOf(name, isCurrent)) {
      if (lines.push(`${JSON.stringify(statement)}\n`) % statementsPerTurn !== 0) continue;
      yield* session.task.pause((waiter) => waitForTurn(shared.clock, waiter), undefined);
    }
  }
  session.reply({ kind: 'report', format: 1n, report: lines.join('') });
}
