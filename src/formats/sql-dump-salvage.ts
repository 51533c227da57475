import type { Value } from '../protocol/values.ts';

/** A table whose scan has failed on a damaged page. */
export interface DamagedTable {
  /** Runs `SELECT columns FROM table clauses`. Returns false if it meets damage. */
  select(
    columns: string,
    clauses: string,
    onRow: (row: readonly Value[]) => void,
  ): Promise<boolean>;
  /** Dumps the rows that the clauses select, until it meets damage. */
  dump(clauses: string): Promise<{ readonly count: number; readonly isWhole: boolean }>;
}

const maxRowid = 2n ** 63n - 1n;

/**
 * Dumps the rest of a table that has rowids, by seeking past each damaged range.
 * @param done the number of rows that the failed scan has dumped
 */
export async function salvageByRowid(
  table: DamagedTable,
  rowid: string,
  done: number,
): Promise<void> {
  const rest = (from: bigint): string => `WHERE ${rowid} >= ${from} ORDER BY ${rowid}`;
  let from: bigint | undefined = -maxRowid - 1n;
  for (let offset = done; from !== undefined; offset = 0) {
    const { count, isWhole } = await dumpUpToDamage(table, rest(from), offset);
    if (isWhole) return;
    let damaged: bigint = from;
    if (count > 0) {
      await table.select(rowid, `${rest(from)} LIMIT 1 OFFSET ${count - 1}`, ([last]) => {
        if (last?.type === 'integer') damaged = last.value;
      });
      if (damaged++ === maxRowid) return;
    }
    from = await nextReadable(damaged, (at) =>
      table.select(rowid, `${rest(at)} LIMIT 1`, () => {}),
    );
  }
}

/**
 * Dumps an ordered selection up to the first damage. A failed query loses the rows that the server
 * had not sent yet, so this approaches the damage in ever smaller steps.
 * @param done the number of rows that have already been dumped, which the result includes
 */
export async function dumpUpToDamage(
  table: DamagedTable,
  clauses: string,
  done: number,
): ReturnType<DamagedTable['dump']> {
  let count = done;
  for (let limit = 2 ** 32; limit >= 1; ) {
    const step = await table.dump(`${clauses} LIMIT ${limit} OFFSET ${count}`);
    count += step.count;
    if (step.isWhole && step.count < limit) return { count, isWhole: true };
    if (!step.isWhole) limit = Math.min(limit / 4, 1024);
  }
  return { count, isWhole: false };
}

/** Finds the end of a damaged range of rowids with an exponential, and then a binary search. */
async function nextReadable(
  damaged: bigint,
  isReadable: (rowid: bigint) => Promise<boolean>,
): Promise<bigint | undefined> {
  let [low, high] = [damaged, damaged];
  for (let step = 1n; high === low || !(await isReadable(high)); step *= 2n) {
    if (high === maxRowid) return undefined;
    // Most rowids are small, so a search from the negative ones must not leap over them.
    if (high === 0n) step = 1n;
    const limit = high < 0n ? 0n : maxRowid;
    [low, high] = [high, high + step < limit ? high + step : limit];
  }
  while (high - low > 1n) {
    const middle = (low + high) / 2n;
    if (await isReadable(middle)) high = middle;
    else low = middle;
  }
  return high;
}
