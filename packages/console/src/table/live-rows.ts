import { useEffect, useState } from 'preact/hooks';
import { RequestFailed } from '../api.ts';
import { liveRows } from '../live-query.ts';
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
  /** Why `shown` does not follow the database at present. */
  readonly problem?: string | undefined;
}

const RETRY_MS = 1000;
/** An error without a code is a broken connection. */
const passingErrors = [undefined, 'NO_LEADER', 'STOPPING', 'BUSY', 'TOO_MANY_SUBSCRIPTIONS'];

/** Follows a page of a table while somebody looks at it, through changes of its schema and breaks of the connection. */
export function useLiveRows(database: string, table: string, view: View): LiveRows {
  const [state, setState] = useState<LiveRows>({});
  const isVisible = useVisibility();
  useEffect(() => {
    if (!isVisible) return undefined;
    const left = new AbortController();
    void follow(database, table, view, left.signal, (news) => {
      if (!left.signal.aborted) setState((last) => ({ ...last, ...news }));
    });
    return () => left.abort();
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
  tell: (news: LiveRows) => void,
): Promise<void> {
  /** A query that has failed by itself, such as by a time limit, runs again only under another schema. */
  let failedStamp: string | undefined;
  while (!signal.aborted) {
    let table: Description | undefined;
    try {
      table = await describe(database, name, signal);
      if (table.stamp !== failedStamp) {
        failedStamp = undefined;
        for await (const shown of pagesOf(database, table, view, signal)) {
          tell({ shown, problem: undefined });
        }
        continue;
      }
    } catch (error) {
      if (!(error instanceof RequestFailed)) throw error;
      failedStamp = passingErrors.includes(error.code) ? undefined : table?.stamp;
      tell({ problem: error.message });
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
): AsyncGenerator<Shown> {
  let before: ReadonlyMap<string, Row> | undefined;
  for await (const [head = [], ...lines] of liveRows(database, queryOf(table, view), signal)) {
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
