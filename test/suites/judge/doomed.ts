import type { Random } from '../../../src/base/random.ts';
import { pick, plain, query, type Statement } from './statements.ts';

/**
 * A concurrent transaction that is certain to conflict, and what its client does after the error:
 * retry, ignore the error, or abandon the transaction. In no case may any part of the transaction
 * be stored, so these statements are never sent to native SQLite.
 */
export interface Doomed {
  readonly client: number;
  /**
   * The transaction's first statements. They read the data that `rival` will change, and they write
   * without taking the write lock.
   */
  readonly opening: readonly Statement[];
  /** An idempotent write that another client commits after `opening` has run. */
  readonly rival: Statement;
  /**
   * The statements that the transaction runs after `rival` has committed. Each must fail with the
   * conflict error.
   */
  readonly failing: readonly Statement[];
  /**
   * Statements that run last and must succeed. If undefined, the client closes its session instead.
   */
  readonly ending: readonly Statement[] | undefined;
}

export function doomedOf(random: Random, client: number, reservesIds: boolean): Doomed {
  const serial = random.int(1, 1e9);
  // This write takes the lock, and so finds the conflict.
  const source = reservesIds ? 'SELECT' : 'VALUES';
  const write = plain(`INSERT INTO journal (what) ${source} ('must not be stored')`);
  const read = query('SELECT count(*) AS n FROM journal');
  const [commit, rollback] = [plain('COMMIT'), plain('ROLLBACK')];
  const retries = [commit, commit, plain(pick(random, ['END', 'RELEASE outer_one']))];
  const ignored = [write, write, read, plain('DELETE FROM misspelt'), plain('SAVEPOINT late')];
  const [failing, ending] = pick<[Statement[], Statement[] | undefined]>(random, [
    [[commit], []],
    [[commit], [rollback]],
    [retries, []],
    [retries, [rollback]],
    [[write], undefined],
    [ignored, [rollback]],
    [ignored, [plain('BEGIN'), commit]],
    [[...ignored, commit], []],
    [[...ignored, ...retries], [rollback]],
  ]);
  return {
    client,
    opening: [
      plain('BEGIN CONCURRENT'),
      read,
      plain(`INSERT INTO journal VALUES (${reservesIds ? 'NULL' : -1}, 'must not be stored')`),
    ],
    rival: plain(
      `INSERT INTO journal (what) SELECT 'rival ${serial}' WHERE NOT EXISTS (SELECT 1 FROM journal WHERE what = 'rival ${serial}')`,
    ),
    failing,
    ending,
  };
}
