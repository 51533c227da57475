// What the leader does when a name passes on, whichever request causes that. The state machine then
// removes the settings and the usage totals, when it proposes the transaction.

import { DqliteError } from '../../base/errors.ts';
import { settingsDatabase } from '../../protocol/database-settings.ts';
import type { UsageTotals } from '../../protocol/database-usage.ts';
import { importScratchOf, importTargetOf } from '../../protocol/internal-files.ts';
import { textOfName } from '../../protocol/kinds.ts';
import { isDropping } from '../../replica/internal-databases.ts';
import { firstValidSecond } from '../waiting/revocation-time.ts';
import type { SessionLogin } from './session-login.ts';
import type { Shared } from './shared.ts';

/** The part of a `Session` that its drop uses and fills in. */
interface Dropper {
  readonly shared: Shared;
  readonly login: SessionLogin;
  finalTotals: UsageTotals | null;
  revokedBefore: number | undefined;
}

/**
 * Audits a drop, and removes what belongs to the database. The entries precede the drop in the log, so
 * a crash in between leaves nothing to the next database of that name.
 */
export function beforeDrop(session: Dropper, name: string): void {
  const { clock, machine, servesTokens, usageMeter } = session.shared;
  session.finalTotals = usageMeter?.latestTotalsOf(name) ?? null;
  session.login.audit('database dropped', { database: textOfName(name), ...session.finalTotals });
  dropScratchOf(session.shared, name);
  const mayHaveTokens = servesTokens?.() === true && importTargetOf(name) === undefined;
  if (!mayHaveTokens || name === settingsDatabase) return;
  if (!machine.settings.isReserved(settingsDatabase)) return;
  session.revokedBefore = firstValidSecond(clock);
  machine.settings.revoke('database', name, session.revokedBefore, 'drop');
}

/** Drops the copy that an import into this name has prepared, and stops that import if it still runs. */
export function dropScratchOf({ endSessionsOn, machine }: Shared, name: string): void {
  const scratch = importScratchOf(name);
  if (!machine.replicas.has(scratch)) return;
  // Without sessions, nobody holds the write lock.
  endSessionsOn(scratch, DqliteError.of('droppedMeanwhile'));
  const replica = machine.replicas.get(scratch);
  if (replica?.written === true && !isDropping(replica))
    machine.submit(replica.database.publishDeletion(), scratch, undefined, true);
}
