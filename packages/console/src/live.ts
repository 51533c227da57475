import { useEffect, useState } from 'preact/hooks';
import { ratesBetween } from '../../../src/observe/load-rates.ts';
import {
  getJson,
  type HistorySample,
  type Load,
  noResponse,
  RequestFailed,
  type Status,
} from './api.ts';
import { type ClusterView, clusterViewOf } from './cluster-view.ts';

/** The console's latest view of the server. */
export interface Live extends ClusterView {
  readonly load: Load;
  /** The load history, oldest first. */
  readonly moments: readonly HistorySample[];
  /** Why the last poll failed, if it did. The other fields are then stale. */
  readonly problem: string | undefined;
}

const intervalMs = 1000;
/**
 * A hung server keeps its connections open, so report it after this long instead of waiting for the
 * request to time out.
 */
const overdueMs = 3000;
const longPauseMs = 15_000;
/** How much load history the charts show: 30 minutes, which is as much as the server retains. */
const shownMs = 1_800_000;

/**
 * Polls the server every second while the page is visible. Until the first response, returns
 * undefined or an error message.
 */
export function useLive(): Live | string | undefined {
  const [live, setLive] = useState<Live | string>();
  useEffect(() => {
    let known: Live | undefined;
    let timer: ReturnType<typeof setTimeout> | undefined;
    const pollOnce = async (): Promise<void> => {
      if (!document.hidden) {
        const overdue = setTimeout(() => {
          if (known !== undefined) setLive({ ...known, problem: noResponse().message });
        }, overdueMs);
        const response = await next(known);
        clearTimeout(overdue);
        if (typeof response !== 'string') known = response;
        setLive(response);
      }
      timer = setTimeout(pollOnce, intervalMs);
    };
    void pollOnce();
    return () => clearTimeout(timer);
  }, []);
  return live;
}

/** The number of databases that a menu offers. The list of databases leads to the others. */
const namedDatabases = 1000;

async function next(before: Live | undefined): Promise<Live | string> {
  try {
    const [view, load] = await Promise.all([
      getJson<Status>(`/api/status?limit=${namedDatabases}`).then(clusterViewOf),
      getJson<Load>('/api/load'),
    ]);
    // Normally, each poll extends the load history that the console already has. Fetch the whole
    // history from the server instead on the first poll, after a long gap in polling, or after a
    // server restart, which resets its counters.
    const pauseMs = before === undefined ? -1 : load.at - before.load.at;
    const isNext = before !== undefined && pauseMs > 0 && pauseMs < longPauseMs;
    const earlier = isNext ? before.moments : await getJson<HistorySample[]>('/api/history');
    const now = Date.now();
    const moments = earlier.filter(({ at }) => at > now - shownMs);
    if (isNext) moments.push({ at: now, rates: ratesBetween(before.load, load) });
    return { ...view, load, moments, problem: undefined };
  } catch (error) {
    if (!(error instanceof RequestFailed)) throw error;
    return before === undefined ? error.message : { ...before, problem: error.message };
  }
}

/** The state of a polled resource. */
export interface Polled<T> {
  /** The last response, which is kept if a later request fails or the path changes. */
  readonly value: T | undefined;
  /** Whether `value` is a response for the current path. */
  readonly isCurrent: boolean;
  readonly problem: string | undefined;
  /** Whether the server has responded that there is no such resource. */
  readonly isMissing: boolean;
  /** Refreshes the value immediately. */
  readonly again: () => void;
}

/**
 * Like `usePolled`, for a resource that needs a leader. It pauses while there is none, because the
 * waiting requests would use up the browser's six connections, and the server would seem dead.
 */
export function usePolledFromLeader<T>(path: string, everyMs: number, status: Status): Polled<T> {
  return usePolled(path, everyMs, status.leader === undefined);
}

/** Polls `path` at a fixed interval. */
export function usePolled<T>(path: string, everyMs: number, isPaused = false): Polled<T> {
  const [state, setState] = useState<{ value?: T; of?: string; error?: RequestFailed | undefined }>(
    {},
  );
  const [round, setRound] = useState(0);
  useEffect(() => {
    if (isPaused) return setState((last) => ({ ...last, error: undefined }));
    let timer: ReturnType<typeof setTimeout> | undefined;
    const left = new AbortController();
    const pollOnce = async (): Promise<void> => {
      if (!document.hidden) {
        const response = await getJson<T>(path, left.signal).then(
          (value) => ({ value, of: path }),
          (error: RequestFailed) => ({ error }),
        );
        if (left.signal.aborted) return;
        setState((last) => ({ ...last, error: undefined, ...response }));
      }
      timer = setTimeout(pollOnce, everyMs);
    };
    void pollOnce();
    return () => {
      left.abort();
      clearTimeout(timer);
    };
  }, [path, everyMs, round, isPaused]);
  return {
    value: state.value,
    isCurrent: state.of === path,
    problem: state.error?.message,
    isMissing: state.error?.code === 'NOT_FOUND',
    again: () => setRound((last) => last + 1),
  };
}
