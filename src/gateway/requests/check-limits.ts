import { DqliteError } from '../../base/errors.ts';
import type { Server } from '../../protocol/log.ts';
import type { Session } from '../sessions/session.ts';
import type { Steps } from '../waiting/task.ts';
import { resultOf } from '../waiting/waits.ts';

type Member = Pick<Server, 'address' | 'id'>;

/**
 * Like `checkLimitsHold` for all members, but trusts the reports that the leader keeps up to date.
 * Sign-ups are too frequent to dial every member, and must not wait for one that has stalled.
 */
export function checkLimitsStillHold(session: Session): Steps {
  const { consensus, machine } = session.shared;
  const unknown = consensus.latest.configuration.servers.filter(
    ({ id }) => machine.memberCapabilities.get(id)?.limits !== true,
  );
  return checkLimitsHold(session, unknown);
}

/**
 * Checks that these servers would enforce revocations, `max-size` and `access` as the leader. One
 * that is down is judged by its last report, and passes without one, so that a failed server cannot
 * prevent a revocation.
 * @throws DqliteError `noLimits`
 */
export function* checkLimitsHold(
  { shared: { cluster, consensus, machine, server }, task }: Session,
  servers: readonly Member[] = consensus.latest.configuration.servers,
): Steps {
  if (servers.length === 0) return;
  const isOlder = async ({ address, id }: Member): Promise<boolean> => {
    if (id === server.id) return false;
    const found = await cluster.serverAt(address);
    const report = typeof found === 'object' ? found : machine.memberCapabilities.get(id);
    if (report !== undefined) return report.limits !== true;
    // C servers have no report, but describe themselves.
    if (found === 'stalled') return false;
    return (await cluster.members?.describe(address).catch(() => undefined)) !== undefined;
  };
  const verdicts = yield* resultOf(task, Promise.all(servers.map(isOlder)));
  const older = servers.filter((_, at) => verdicts[at]).map(({ address }) => address);
  if (older.length > 0) throw DqliteError.of('noLimits', `upgrade ${older.join(', ')}`);
}
