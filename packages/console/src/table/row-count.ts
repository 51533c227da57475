import { useEffect, useRef, useState } from 'preact/hooks';
import type { Status } from '../api.ts';
import { runInternalSql, ScriptStopped, textOf } from '../sql.ts';
import type { Shown } from './live-rows.ts';
import { countLimit, countQueryOf } from './view.ts';

const minRestMs = 1000;
/**
 * After counting a table's rows, wait this many times as long as the count took before counting
 * again, so that a browser tab cannot keep one of the server's CPUs busy.
 */
const restFactor = 5;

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
  const [last, setLast] = useState<{ key: string; count: number | undefined }>();
  // `version` changes whenever the table may have been written to. Normally it is the index of the
  // last applied log entry. A spare server applies no entries and cannot detect writes, so use its
  // uptime instead, which changes constantly.
  const version = useRef(0);
  version.current = status.role === 'spare' ? status.uptimeMs : status.appliedIndex;
  const isCapped = shown !== undefined && shown.count >= countLimit(shown.view);
  const query = isCapped ? countQueryOf(shown.table, shown.view) : undefined;
  const key = JSON.stringify(query ?? null);
  useEffect(() => {
    if (query === undefined) return undefined;
    const left = new AbortController();
    let timer: ReturnType<typeof setTimeout> | undefined;
    let countedVersion: number | undefined;
    const recount = async (): Promise<void> => {
      const startedAt = performance.now();
      const wanted = version.current;
      if (wanted !== countedVersion && !document.hidden) {
        const count = await runInternalSql(database, [query], left.signal).then(
          ([result]) => {
            countedVersion = wanted;
            return Number(result?.rows[0]?.map(textOf));
          },
          (error: unknown) => {
            // If the server stopped the query, for example at a time limit, do not retry the count
            // until the data changes, because it would fail in the same way.
            if (error instanceof ScriptStopped) countedVersion = wanted;
            return undefined;
          },
        );
        if (left.signal.aborted) return;
        setLast({ key, count });
      }
      const tookMs = performance.now() - startedAt;
      timer = setTimeout(recount, Math.max(minRestMs, restFactor * tookMs));
    };
    void recount();
    return () => {
      clearTimeout(timer);
      left.abort();
    };
  }, [database, key]);
  if (!isCapped) return shown?.count;
  const isUsable = last?.key === key && (last.count ?? 0) >= shown.count;
  return isUsable ? last.count : undefined;
}
