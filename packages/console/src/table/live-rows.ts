import { useEffect, useState } from 'preact/hooks';
import { isTransient, RequestFailed } from '../api.ts';
import { heartbeatMs, liveRows } from '../live-query.ts';
import { type Description, describe } from './description.ts';
import { decoded, type StoredValue } from './values.ts';
import { parametersOf, queryOf, type View } from './view.ts';

export interface Row {
  /**
   * A string that uniquely identifies the row: the encoded values of its identifying columns
   * (`Description.identity`), separated by spaces.
   */
  readonly identity: string;
  readonly values: readonly StoredValue[];
  /** How many times each value has changed while on screen. */
  readonly changes: readonly number[];
}

/** A snapshot of one page of a table. */
export interface Shown {
  readonly table: Description;
  readonly view: View;
  readonly rows: readonly Row[];
  /**
   * The number of matching rows across all pages. Counting stops at `countLimit(view)`, so a value
   * that high is only a lower bound.
   */
  readonly count: number;
}

export interface LiveRows {
  readonly shown?: Shown;
  /** The error that ended the live query. */
  readonly problem?: string | undefined;
  /** Whether the live query that delivered `shown` is still open. */
  readonly isFollowing?: boolean;
  /** Whether heartbeats have stopped, in which case `shown` may be stale. */
  readonly isSilent?: boolean;
}

/** Receives a live query's updates and heartbeats. */
interface Listener {
  tell(news: LiveRows): void;
  heard(): void;
}

const retryMs = 1000;
/** Tolerate a late heartbeat, but mark the rows as possibly stale after several missed ones. */
const staleAfterMs = 4 * heartbeatMs;

/**
 * Subscribes to one page of a table while the tab is visible, and resubscribes after schema changes
 * and lost connections.
 */
export function useLiveRows(database: string, table: string, view: View): LiveRows {
  const [state, setState] = useState<LiveRows>({});
  const isVisible = useVisibility();
  useEffect(() => {
    if (!isVisible) return undefined;
    const left = new AbortController();
    let timer: ReturnType<typeof setTimeout> | undefined;
    const tell = (news: LiveRows): void => {
      if (!left.signal.aborted) setState((last) => ({ ...last, ...news }));
    };
    const heard = (): void => {
      clearTimeout(timer);
      timer = setTimeout(() => tell({ isSilent: true }), staleAfterMs);
      // Returning the same state object avoids rerendering the grid on every heartbeat.
      setState((last) => (last.isSilent ? { ...last, isSilent: false } : last));
    };
    void follow(database, table, view, left.signal, { tell, heard });
    return () => {
      tell({ isFollowing: false });
      clearTimeout(timer);
      left.abort();
    };
  }, [database, table, String(parametersOf(view)), isVisible]);
  return state;
}

function useVisibility(): boolean {
  const [isVisible, setVisible] = useState(!document.hidden);
  useEffect(() => {
    const change = (): void => setVisible(!document.hidden);
    document.addEventListener('visibilitychange', change);
    return () => document.removeEventListener('visibilitychange', change);
  }, []);
  return isVisible;
}

async function follow(
  database: string,
  name: string,
  view: View,
  signal: AbortSignal,
  { tell, heard }: Listener,
): Promise<void> {
  /**
   * The table's schema stamp (a value that changes with its schema) when the query last failed with
   * a permanent error, such as a time limit. The query is retried only once the schema has changed.
   */
  let failedStamp: string | undefined;
  while (!signal.aborted) {
    let table: Description | undefined;
    try {
      table = await describe(database, name, signal);
      if (table.stamp !== failedStamp) {
        failedStamp = undefined;
        for await (const shown of pagesOf(database, table, view, signal, heard)) {
          tell({ shown, problem: undefined, isFollowing: true });
        }
        tell({ isFollowing: false });
        continue;
      }
    } catch (error) {
      if (!(error instanceof RequestFailed)) throw error;
      failedStamp = isTransient(error) ? undefined : table?.stamp;
      tell({ problem: error.message, isFollowing: false });
    }
    await new Promise((resolve) => setTimeout(resolve, retryMs));
  }
}

/**
 * Yields the page whenever it changes, and ends when the table's schema changes.
 * @throws RequestFailed
 */
async function* pagesOf(
  database: string,
  table: Description,
  view: View,
  signal: AbortSignal,
  onHeard: () => void,
): AsyncGenerator<Shown> {
  let before: ReadonlyMap<string, Row> | undefined;
  const results = liveRows(database, queryOf(table, view), signal, onHeard);
  for await (const [head = [], ...lines] of results) {
    const [count, stamp] = head;
    if (stamp !== table.stamp) return;
    const rows = lines.map(([identity, ...encoded], at): Row => {
      const id = table.identity.length > 0 ? String(identity) : String(at);
      const old = before?.get(id);
      const changes = encoded.map((value, column) => {
        const hasChanged = before !== undefined && old?.values[column]?.encoded !== value;
        return (old?.changes[column] ?? 0) + Number(hasChanged);
      });
      return { identity: id, values: encoded.map((value) => decoded(String(value))), changes };
    });
    before = new Map(rows.map((row) => [row.identity, row]));
    yield { table, view, rows, count: Number(count) };
  }
}
