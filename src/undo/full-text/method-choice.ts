import type { LeaderSql } from '../undo-session.ts';
import { unlessRefused } from '../virtual-columns.ts';
import type { IndexMethod, IndexPlan } from './index-plan.ts';

/**
 * Returns the first method that applies to the live index, and has not failed. The undo's transaction
 * checks the method again, because the index may change until then.
 */
export async function chooseMethod(
  plan: IndexPlan,
  failed: ReadonlySet<IndexMethod>,
  leader: LeaderSql,
): Promise<IndexMethod | undefined> {
  const { isDropped, sql } = plan;
  const methods = plan.methods.filter((one) => !failed.has(one));
  const holds = async (condition: string): Promise<boolean> => {
    if (sql.isReadable) await leader.exec(sql.createTerms);
    return (await leader.number(`SELECT ${condition}`)) === 1;
  };
  const mirrors = async (): Promise<boolean> => {
    await leader.exec(sql.checkMirror);
    return true;
  };
  for (const method of methods) {
    const { action, requires } = method;
    if (requires !== undefined && !(await probe(leader, () => holds(requires)))) continue;
    // A printed script cannot fall back on the next method, so a rebuild must not be a mere guess.
    const isGuess = action === 'rebuild' && !isDropped && methods.at(-1)?.action !== action;
    if (!isGuess || (await probe(leader, mirrors))) return method;
  }
  return undefined;
}

/** Asks a question in a transaction that is rolled back. Returns undefined if the server refuses it. */
async function probe(leader: LeaderSql, ask: () => Promise<boolean>): Promise<boolean | undefined> {
  await leader.exec('SAVEPOINT dqlited_probe');
  const answer = await ask().catch(unlessRefused);
  await leader.exec('ROLLBACK').catch(unlessRefused);
  return answer;
}
