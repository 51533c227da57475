import { useEffect, useState } from 'preact/hooks';
import { RequestFailed } from '../api.ts';
import { HEARTBEAT_MS, liveRows } from '../live-query.ts';
import { type Description, describe } from './description.ts';
import { decoded, type StoredValue } from './values.ts';
import { parametersOf, queryOf, type View } from './view.ts';

export interface Row {
  /** The encoded values of `Description.identity`, with blanks between them. */
  readonly identity: string;
  readonly values: readonly StoredValue[];
  /** For each value, how often it has changed before the viewer's eyes. */
  readonly changes: readonly number[];
}

/** One page of a table at one moment. */
export interface Shown {
  readonly table: Description;
  readonly view: View;
  readonly rows: readonly Row[];
  /** Of all pages: see `mostCounted`. */
  readonly count: number;
}

export interface LiveRows {
  readonly shown?: Shown;
  /** The error that has ended the live query. */
  readonly problem?: string | undefined;
  /** The live query that delivered `shown` is still open. */
  readonly isFollowing?: boolean;
  /** The heartbeats have stopped, so the server no longer vouches for `shown`. */
  readonly isSilent?: boolean;
}

/** Receives what happens to a live query. */
interface Listener {
  tell(news: LiveRows): void;
  heard(): void;
}

const RETRY_MS = 1000;
/** One late heartbeat is no reason for doubt, but several missing ones are. */
const DOUBT_MS = 4 * HEARTBEAT_MS;
/** An error without a code is a broken connection. */
const passingErrors = [
  undefined,
  'CERTIFICATE_ENDED',
  'NO_LEADER',
  'STOPPING',
  'BUSY',
  'TOO_MANY_SUBSCRIPTIONS',
];

/** Follows a page of a table while somebody looks at it, through changes of its schema and breaks of the connection. */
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
      timer = setTimeout(() => tell({ isSilent: true }), DOUBT_MS);
      // Returning the same state spares the grid a redraw for each heartbeat.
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
  /** A query that has failed by itself, such as by a time limit, runs again only under another schema. */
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
      failedStamp = passingErrors.includes(error.code) ? undefined : table?.stamp;
      tell({ problem: error.message, isFollowing: false });
    }
    await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
  }
}

/** Ends when the schema of the table has changed. @throws RequestFailed */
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
