import { type Savepoints, savepointsAfter } from '../../../base/savepoints.ts';
import { refuseLostRowsHint } from '../../../base/sql-hints.ts';
import { firstKeyword, mayWrite, pragmaOf, transactionControlOf } from '../../../base/sql-kinds.ts';
import { isOn, pragmaTraits } from '../../../base/sql-pragmas.ts';
import { stepWork, type Work } from '../../../runtime/slices/time-slice.ts';
import type { Statements } from './statements.ts';

const guardedCommit = `${refuseLostRowsHint}COMMIT` as const;
const keysOn = 'PRAGMA foreign_keys=ON';

/** The index of one of the client's statements, or a statement that the server adds. */
export type ScriptStep =
  number | 'BEGIN' | 'BEGIN IMMEDIATE' | 'COMMIT' | typeof guardedCommit | typeof keysOn;

/**
 * Returns the steps that run a script as one transaction. A statement that does not work inside a
 * transaction splits the script into two. Returns undefined if the script manages its transactions
 * itself, and so must run as written.
 * @param startsOn returns whether a new connection enforces foreign keys, if that matters
 */
export function* planScript(
  { at, count, script }: Statements,
  startsOn: () => boolean,
): Work<ScriptStep[] | undefined> {
  const steps: ScriptStep[] = [];
  let next = 0;
  let writes = false;
  let drops = false;
  let savepoints: Savepoints = [];
  let foreignKeys: boolean | undefined;
  const endPart = (end: number): void => {
    const wraps = end - next > 1;
    if (wraps) steps.push(writes ? 'BEGIN IMMEDIATE' : 'BEGIN');
    while (next < end) steps.push(next++);
    if (wraps) steps.push(drops ? guardedCommit : 'COMMIT');
    // The script means the pragma for its later drops too, not just for those of this transaction.
    if (wraps && foreignKeys === true && end < count) steps.push(keysOn);
    writes = false;
    drops = false;
  };
  const changesForeignKeys = (isWanted: boolean): boolean => {
    const before = foreignKeys ?? startsOn();
    foreignKeys = isWanted;
    return isWanted !== before;
  };
  const runsAlone = (keyword: string, pragma: ReturnType<typeof pragmaOf>): boolean => {
    if (pragma?.argument === undefined) return keyword === 'VACUUM' || keyword === 'DETACH';
    if (pragma.name === 'foreign_keys') return changesForeignKeys(isOn(pragma.argument));
    const { setBefore } = pragmaTraits(pragma.name);
    return setBefore === 'transaction' || (setBefore === 'lock' && !writes);
  };
  for (let i = 0; i < count; i++) {
    const sql = script?.bytes ?? at(i).sql;
    const start = script?.startOf(i) ?? 0;
    yield stepWork + (script?.endOf(i) ?? sql.length) - start + savepoints.length;
    const control = transactionControlOf(sql, start);
    if (control !== undefined) {
      if (!('name' in control)) return undefined;
      savepoints = savepointsAfter(savepoints, control);
      continue;
    }
    const keyword = firstKeyword(sql, start);
    drops ||= keyword === 'DROP' && foreignKeys !== true;
    const pragma = keyword === 'PRAGMA' ? pragmaOf(sql, start) : undefined;
    // The transaction that this pragma requires is its safeguard, so the client must begin it.
    if (pragma?.name === 'delete_database') return undefined;
    if (savepoints.length === 0 && runsAlone(keyword, pragma)) {
      endPart(i);
      endPart(i + 1);
    } else writes ||= keyword !== 'ATTACH' && mayWrite(sql, start);
  }
  endPart(count);
  // The server's COMMIT must not stand in for a missing RELEASE.
  return savepoints.length > 0 ? undefined : steps;
}
