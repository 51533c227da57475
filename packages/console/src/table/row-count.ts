import { useState } from 'preact/hooks';
import { useAfterWrites } from '../after-writes.ts';
import type { Status } from '../api.ts';
import { runInternalSql, textOf } from '../sql.ts';
import type { Shown } from './live-rows.ts';
import { countLimit, countQueryOf } from './view.ts';

/**
 * Returns the row count across all pages, or undefined while it is unknown. The live query counts
 * only a limited number of rows past the current page. Larger results are counted by a separate
 * query, which reruns after writes, so that displaying the rows never waits for the count.
 */
export function useRowCount(
  database: string,
  shown: Shown | undefined,
  status: Status,
): number | undefined {
  const [last, setLast] = useState<{ key: string; count: number }>();
  const isCapped = shown !== undefined && shown.count >= countLimit(shown.view);
  const query = isCapped ? countQueryOf(shown.table, shown.view) : undefined;
  const key = JSON.stringify([database, query]);
  useAfterWrites(key, status, async (signal) => {
    if (query === undefined) return;
    try {
      const [result] = await runInternalSql(database, [query], signal);
      setLast({ key, count: Number(result?.rows[0]?.map(textOf)) });
    } catch (error) {
      setLast(undefined);
      throw error;
    }
  });
  if (!isCapped) return shown?.count;
  return last?.key === key && last.count >= shown.count ? last.count : undefined;
}
