import t from 'tap';
import { PoolShares } from '../../src/client/pool-share.ts';
import { Deadline } from '../../src/wire/deadline.ts';

/** Starts `count` calls, and returns how many of them got a place at once. */
function take(shares: PoolShares, database: string, count: number): number {
  const turns = Array.from({ length: count }, () => shares.take(database, undefined));
  return turns.filter((turn) => turn === undefined).length;
}

t.test('the last connections are for databases that have none', async (t) => {
  const shares = new PoolShares(undefined, 32);
  const names = [...'abcdefghi'];
  t.strictSame(
    names.map((name) => take(shares, name, 20)),
    [8, 8, 8, 4, 1, 1, 1, 1, 0],
  );
  shares.giveBack('a');
  t.strictSame([shares.takenBy('a'), shares.takenBy('i')], [7, 1]);
});

t.test('a database that is alone can use all of a small pool', async (t) => {
  for (const size of [1, 2, 4]) t.equal(take(new PoolShares(undefined, size), 'a', 9), size);
});

t.test('databases take turns, and an aborted call keeps no place', async (t) => {
  const shares = new PoolShares(undefined, 1);
  take(shares, 'a', 3);
  const abort = new AbortController();
  const aborted = shares.take('b', Deadline.of({ signal: abort.signal }));
  take(shares, 'c', 1);
  shares.giveBack('a');
  abort.abort();
  await t.rejects(aborted, { code: 'aborted' });
  shares.giveBack('a');
  t.strictSame(
    [...'abc'].map((name) => shares.takenBy(name)),
    [0, 0, 1],
  );
});
