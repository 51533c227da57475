import type { Value } from '../protocol/values.ts';
import { type Key, probesToward, sqlOf } from './sql-dump-keys.ts';
import { cellOf, selectionOf } from './sql-dump-rows.ts';

/** A table whose scan has failed on a damaged page. */
export interface DamagedTable {
  /** The rowid, or the primary key of a WITHOUT ROWID table, with each column's collation. */
  readonly key: readonly { readonly term: string; readonly isDescending: boolean }[];
  /** Runs `SELECT columns FROM table clauses`. Returns false if it meets damage. */
  select(
    columns: string,
    clauses: string,
    onRow: (row: readonly Value[]) => void,
  ): Promise<boolean>;
  /** Dumps the rows that the clauses select, until it meets damage. */
  dump(clauses: string): Promise<{ readonly count: number; readonly isWhole: boolean }>;
}

/** The last rows that were read before and after some damage. Undefined at an end of the table. */
type Gap = readonly [before: Key | undefined, after: Key | undefined];

/**
 * Dumps the readable rows of a table. It scans from both ends up to the damage, probes the gap for a
 * readable row, scans from there in both directions, and repeats that for the two new gaps.
 * @param done the number of rows, in key order, that the failed scan has dumped
 */
export async function salvage(table: DamagedTable, done: number): Promise<void> {
  if (table.key.length === 0) return void (await dumpUpToDamage(table, '', done));
  const head = await scan(table, ['1'], true, done);
  const tail = await scan(table, [within(table, [head, undefined])], false);
  const gaps: Gap[] = [[head, tail]];
  // Stale pages may have keys out of order, which must not lead in a circle.
  const seen = new Set<string>();
  for (const gap of gaps) {
    const found = await rowIn(table, gap);
    if (found === undefined) continue;
    const isFound = equalities(table, found).join(' AND ');
    if (seen.has(isFound)) continue;
    seen.add(isFound);
    await table.dump(`WHERE ${isFound}`);
    const edge = async (isForward: boolean): Promise<Key> => {
      const ranges = beyond(table, found, isForward).map(
        (one) => `${one} AND ${within(table, gap)}`,
      );
      return (await scan(table, ranges, isForward)) ?? found;
    };
    gaps.push([gap[0], await edge(false)], [await edge(true), gap[1]]);
  }
}

/** Dumps consecutive ranges up to the first damage, and returns the key of the last row. */
async function scan(
  table: DamagedTable,
  ranges: readonly string[],
  isForward: boolean,
  done = 0,
): Promise<Key | undefined> {
  let last: Key | undefined;
  for (const range of ranges) {
    const clauses = ordered(table, range, isForward);
    const { count, isWhole } = await dumpUpToDamage(table, clauses, done);
    if (count > 0) last = (await keyOf(table, `${clauses} LIMIT 1 OFFSET ${count - 1}`)) ?? last;
    if (!isWhole) break;
  }
  return last;
}

/** Seeks into a gap from each of its edges, by varying one column of the key at a time. */
async function rowIn(table: DamagedTable, gap: Gap): Promise<Key | undefined> {
  const [before = gap[1] ? [] : [zero], after = []] = gap;
  for (const [edge, other, isForward] of [
    [before, after, true],
    [after, before, false],
  ] as const) {
    let bound = other;
    for (const [column, cell] of edge.entries()) {
      const rises = isForward !== table.key[column]?.isDescending;
      for (const probe of probesToward(cell, bound[column], rises)) {
        const [range = ''] = beyond(table, [...edge.slice(0, column), probe], isForward);
        const clauses = `${ordered(table, range, isForward)} LIMIT 1`;
        const found = await keyOf(table, clauses, within(table, gap));
        if (found !== undefined) return found;
      }
      if (bound[column]?.bytes.equals(cell.bytes) !== true) bound = [];
    }
  }
  return undefined;
}

/** Where the search starts if both ends of a table are damaged. */
const zero = { type: 'literal', bytes: Buffer.from('0') } as const;

/** Returns the key of the selected row, if it is readable and meets the condition. */
async function keyOf(
  table: DamagedTable,
  clauses: string,
  condition = '1',
): Promise<Key | undefined> {
  let key: Key | undefined;
  const columns = [condition, ...table.key.map(({ term }) => selectionOf(term))].join();
  await table.select(columns, clauses, ([isMet, ...values]) => {
    if (isMet?.type === 'integer' && isMet.value === 1n) key = values.map(cellOf);
  });
  return key;
}

function ordered({ key }: DamagedTable, range: string, isForward: boolean): string {
  const terms = key.map(({ isDescending, term }) =>
    isDescending === isForward ? `${term} DESC` : term,
  );
  return `WHERE ${range} ORDER BY ${terms.join()}`;
}

function equalities(table: DamagedTable, key: Key): string[] {
  return key.map((cell, column) => `${table.key[column]?.term} = ${sqlOf(cell)}`);
}

/** Returns the ranges that follow a key in a scan, in order. SQLite can seek to each of them. */
function beyond(table: DamagedTable, key: Key, isForward: boolean): string[] {
  const ranges = key.map((cell, column) => {
    const { isDescending, term } = table.key[column] ?? {};
    const last = `${term} ${isDescending === isForward ? '<' : '>'} ${sqlOf(cell)}`;
    return [...equalities(table, key.slice(0, column)), last].join(' AND ');
  });
  return ranges.reverse();
}

/** Returns the condition that a row is in a gap. The plus keeps SQLite from seeking by it. */
function within(table: DamagedTable, gap: Gap): string {
  const sides = gap.map((key, side) => (key ? beyond(table, key, side === 0).join(' OR ') : '1'));
  return `+((${sides.join(') AND (')}))`;
}

/**
 * Dumps an ordered selection up to the first damage. A failed query loses the rows that the server
 * had not sent yet, so this approaches the damage in ever smaller steps.
 * @param done the number of rows that have already been dumped, which the result includes
 */
async function dumpUpToDamage(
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
