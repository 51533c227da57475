import type { Random } from '../../src/base/random.ts';
import { pick, plain, query, type Statement } from './statements.ts';

/**
 * A concurrent transaction that must lose a conflict, and what its client does after the error: it
 * retries, ignores the error, or abandons the transaction. Whatever it does, nothing of the
 * transaction may be stored, so native SQLite never sees these statements.
 */
export interface Doomed {
  readonly client: number;
  /** Reads what `rival` changes, and writes without taking the lock. */
  readonly opening: readonly Statement[];
  /** Committed by another client after the opening. Running it twice changes nothing more. */
  readonly rival: Statement;
  /** Each of these must fail with the conflict. */
  readonly failing: readonly Statement[];
  /** These follow, and must succeed. Undefined: the client closes its session instead. */
  readonly ending: readonly Statement[] | undefined;
}

export function doomedOf(random: Random, client: number): Doomed {
  const serial = random.int(1, 1e9);
  const write = plain("INSERT INTO journal (what) VALUES ('must not be stored')");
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
      plain("INSERT INTO journal VALUES (-1, 'must not be stored')"),
    ],
    rival: plain(
      `INSERT INTO journal (what) SELECT 'rival ${serial}' WHERE NOT EXISTS (SELECT 1 FROM journal WHERE what = 'rival ${serial}')`,
    ),
    failing,
    ending,
  };
}
