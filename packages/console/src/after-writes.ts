import { useEffect, useRef } from 'preact/hooks';
import type { Status } from './api.ts';
import { ScriptStopped } from './sql.ts';

const minRestMs = 1000;
/**
 * After a read, wait this many times as long as it took before reading again, so that a browser tab
 * cannot keep one of the server's CPUs busy.
 */
const restFactor = 5;

/**
 * Calls `read` now, and again whenever the data may have changed or the server did not respond. A
 * new `key` or a new leader aborts it and starts over. Without a leader, nothing is read.
 */
export function useAfterWrites(
  key: string,
  status: Status,
  read: (signal: AbortSignal) => Promise<void>,
): void {
  // Normally the version is the index of the last applied log entry. A spare server applies no
  // entries and cannot detect writes, so use its uptime instead, which changes constantly.
  const version = useRef(0);
  version.current = status.role === 'spare' ? status.uptimeMs : status.appliedIndex;
  const leaderId = status.leader?.id;
  useEffect(() => {
    if (leaderId === undefined) return undefined;
    const left = new AbortController();
    let timer: ReturnType<typeof setTimeout> | undefined;
    let readVersion: number | undefined;
    const check = async (): Promise<void> => {
      const startedAt = performance.now();
      if (version.current !== readVersion && !document.hidden) {
        readVersion = version.current;
        await read(left.signal).catch((error: unknown) => {
          // A query that the server stopped, as at a time limit, would fail again on the same data.
          if (!(error instanceof ScriptStopped)) readVersion = undefined;
        });
        if (left.signal.aborted) return;
      }
      const tookMs = performance.now() - startedAt;
      timer = setTimeout(check, Math.max(minRestMs, restFactor * tookMs));
    };
    void check();
    return () => {
      clearTimeout(timer);
      left.abort();
    };
  }, [key, leaderId]);
}
