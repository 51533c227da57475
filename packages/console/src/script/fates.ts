import {
  effectInTransaction,
  firstKeyword,
  pragmaOf,
  transactionControlOf,
} from '../../../../src/base/sql-kinds.ts';

/** What became of a write. It is `open` if its transaction had not ended. */
export type Fate = 'committed' | 'rolled back' | 'open';

function isWrite(sql: string): boolean {
  const pragma = pragmaOf(sql);
  if (pragma === undefined)
    return effectInTransaction(sql) === 'writes' || /^(ANALYZE|REINDEX)$/.test(firstKeyword(sql));
  return pragma.argument !== undefined && /^(user_version|application_id)$/.test(pragma.name);
}

/** Returns the fate of each write among statements that succeeded in this order in one session. */
export function fatesOf(statements: readonly string[]): (Fate | undefined)[] {
  const fates: (Fate | undefined)[] = [];
  /** The open transaction and its savepoints, outermost first. BEGIN has no name. */
  const levels: { name: string | undefined; at: number }[] = [];
  const settle = (fate: Fate, from = 0): void => {
    for (let at = from; at < fates.length; at++) if (fates[at] === 'open') fates[at] = fate;
  };
  for (const [at, sql] of statements.entries()) {
    fates.push(isWrite(sql) ? (levels.length > 0 ? 'open' : 'committed') : undefined);
    const control = transactionControlOf(sql);
    const action = control?.action;
    const name = control && 'name' in control ? control.name : undefined;
    if (action === 'begin' || action === 'savepoint') levels.push({ name, at });
    else if (action !== undefined) {
      const start = levels[0]?.at;
      const level = name === undefined ? 0 : levels.findLastIndex((one) => one.name === name);
      if (action === 'rollback' || action === 'rollback-to')
        settle('rolled back', levels[level]?.at);
      levels.length = action === 'rollback-to' ? level + 1 : level;
      if (levels.length === 0) settle('committed', start);
    }
  }
  return fates;
}
