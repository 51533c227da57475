import { useEffect, useRef, useState } from 'preact/hooks';
import type { Status } from '../api.ts';
import { runSql, ScriptStopped, textOf } from '../sql.ts';
import type { Shown } from './live-rows.ts';
import { countQueryOf, mostCounted } from './view.ts';

const LEAST_REST_MS = 1000;
/** A count is followed by a rest this many times as long, so that an open page cannot keep a CPU busy. */
const REST_FACTOR = 5;

/**
 * The number of rows on all pages, or undefined while it is unknown. The live query counts only a little beyond its page. Larger
 * results are counted separately, and again after writes, so that the rows never wait for the count.
 */
export function useRowCount(
  database: string,
  shown: Shown | undefined,
  status: Status,
): number | undefined {
  const [last, setLast] = useState<{ key: string; count: number | undefined }>();
  // A spare applies no entries, so it has to assume that there are writes all the time.
  const version = useRef(0);
  version.current = status.role === 'spare' ? status.uptimeMs : status.appliedIndex;
  const isCapped = shown !== undefined && shown.count >= mostCounted(shown.view);
  const query = isCapped ? countQueryOf(shown.table, shown.view) : undefined;
  const key = JSON.stringify(query ?? null);
  useEffect(() => {
    if (query === undefined) return undefined;
    const left = new AbortController();
    let timer: ReturnType<typeof setTimeout> | undefined;
    let countedVersion: number | undefined;
    const look = async (): Promise<void> => {
      const startedAt = performance.now();
      const wanted = version.current;
      if (wanted !== countedVersion && !document.hidden) {
        const count = await runSql(database, [query], left.signal).then(
          ([result]) => {
            countedVersion = wanted;
            return Number(result?.rows[0]?.map(textOf));
          },
          (error: unknown) => {
            // A count that ran into a limit would only do so again.
            if (error instanceof ScriptStopped) countedVersion = wanted;
            return undefined;
          },
        );
        if (left.signal.aborted) return;
        setLast({ key, count });
      }
      const tookMs = performance.now() - startedAt;
      timer = setTimeout(look, Math.max(LEAST_REST_MS, REST_FACTOR * tookMs));
    };
    void look();
    return () => {
      clearTimeout(timer);
      left.abort();
    };
  }, [database, key]);
  if (!isCapped) return shown?.count;
  const isUsable = last?.key === key && (last.count ?? 0) >= shown.count;
  return isUsable ? last.count : undefined;
}
