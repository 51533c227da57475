import type { SQLNamespace } from '@codemirror/lang-sql';
import { useEffect, useRef, useState } from 'preact/hooks';
import { quotedName } from '../../../../src/base/sql-names.ts';
import { addressOf } from '../address.ts';
import { useAfterWrites } from '../after-writes.ts';
import type { Status } from '../api.ts';
import { Confirm } from '../components/confirm.tsx';
import { Editor } from '../components/editor.tsx';
import { Results } from '../script/results.tsx';
import { ScriptRun } from '../script/script-run.ts';
import { runInternalSql, textOf } from '../sql.ts';
import type { PageProps } from './page-props.ts';

/** The last run of each draft, which the user finds again after a visit to another page. */
const runs = new Map<string, ScriptRun>();

/**
 * The SQL editor page, with sortable and exportable results. The route may name a database, and a
 * table to show.
 */
export function Sql({ live: { status }, rest: [chosen, table] }: PageProps) {
  const database = chosen || status.databases[0];
  if (database === undefined) {
    return (
      <section class="panel">
        <h1>SQL</h1>
        <p>There are no databases yet. Enter a name, and the first write will create it:</p>
        <NewDatabase />
      </section>
    );
  }
  const draft = table ? `sql at ${addressOf(database, table)}` : `sql of ${database}`;
  return <Workbench key={draft} draft={draft} database={database} status={status} table={table} />;
}

function NewDatabase() {
  const open = (event: SubmitEvent): void => {
    event.preventDefault();
    const { name } = Object.fromEntries(new FormData(event.currentTarget as HTMLFormElement));
    location.hash = addressOf('sql', String(name));
  };
  return (
    <form onSubmit={open}>
      <label>
        Database <input name="name" required placeholder="app" />
      </label>
      <button type="submit">Open</button>
    </form>
  );
}

interface WorkbenchProps {
  /** The key under which the editor's text is stored. Each table's query has its own. */
  readonly draft: string;
  readonly database: string;
  readonly status: Status;
  readonly table: string | undefined;
}

function Workbench({ database, draft, status, table }: WorkbenchProps) {
  // The tab's own copy comes first, because another tab may have edited the same draft.
  const [kept] = useState(() => sessionStorage.getItem(draft) ?? localStorage.getItem(draft));
  const text = useRef(kept || (table ? `SELECT * FROM ${quotedName(table)} LIMIT 100` : ''));
  const selection = useRef('');
  const [hasSelection, setHasSelection] = useState(false);
  const [doubt, setDoubt] = useState<string>();
  const [, setRevision] = useState(0);
  const rerender = (): void => setRevision((last) => last + 1);
  const schema = useSchema(database, status);
  const current = runs.get(draft);
  const isRunning = current !== undefined && current.outcome === undefined;
  useEffect(() => void current?.finished.then(rerender), [current]);
  const script = (): string => selection.current || text.current;
  const start = (prefix = ''): void => {
    runs.set(draft, new ScriptRun(database, script(), prefix));
    rerender();
  };
  const run = (prefix = ''): void => {
    const last = runs.get(draft);
    if (last !== undefined && last.outcome === undefined) return;
    const reason = last?.doubtAbout(prefix + script());
    if (reason === undefined) start(prefix);
    else setDoubt(reason);
  };
  // A table's query runs when the page opens, unless the user has edited it.
  useEffect(() => {
    if (table && !kept) run();
  }, []);
  const changed = (next: string): void => {
    text.current = next;
    for (const storage of [sessionStorage, localStorage]) storage.setItem(draft, next);
  };
  const selected = (next: string): void => {
    selection.current = next;
    setHasSelection(next !== '');
  };
  const { databases } = status;
  const names = databases.includes(database) ? databases : [database, ...databases];
  return (
    <section class="panel sql">
      <div class="buttons">
        <h1>SQL</h1>
        <select
          aria-label="Database"
          value={database}
          onChange={({ currentTarget: { value } }) => {
            location.hash = addressOf('sql', value);
          }}
        >
          {names.map((name) => (
            <option key={name}>{name}</option>
          ))}
        </select>
        <span class="space" />
        <button
          type="button"
          class="main"
          title="Ctrl+Enter"
          disabled={isRunning}
          onClick={() => run()}
        >
          {hasSelection ? 'Run selection' : 'Run'}
        </button>
        <button type="button" disabled={isRunning} onClick={() => run('EXPLAIN QUERY PLAN ')}>
          Explain
        </button>
      </div>
      <Editor text={text.current} schema={schema} changed={changed} selected={selected} run={run} />
      <p class="quiet hint">
        Ctrl+Enter runs the script or the selection. Ctrl+Space shows completions. To leave the
        editor, press Escape and then Tab.
      </p>
      <div aria-live="polite">
        {isRunning && (
          <p class="buttons">
            Running… It continues if you open another page of the console.
            <button type="button" onClick={() => current.stop()}>
              Stop
            </button>
          </p>
        )}
        {current?.outcome && (
          <Results key={current} outcome={current.outcome} database={database} />
        )}
      </div>
      {doubt && (
        <Confirm
          title="Run this script again?"
          text={doubt}
          action="Run again"
          run={async () => start()}
          close={() => setDoubt(undefined)}
        />
      )}
    </section>
  );
}

/** Returns a database's tables with their columns, or none while they cannot be read. */
function useSchema(database: string, status: Status): SQLNamespace {
  const [schema, setSchema] = useState<SQLNamespace>({});
  useAfterWrites(database, status, async (signal) => {
    const columns =
      "SELECT s.name, c.name FROM sqlite_schema s JOIN pragma_table_info(s.name) c WHERE s.type IN ('table', 'view')";
    const [result] = await runInternalSql(database, [columns], signal);
    const tables: Record<string, string[]> = Object.create(null);
    for (const [table = '', column = ''] of result?.rows.map((row) => row.map(textOf)) ?? [])
      tables[table] = [...(tables[table] ?? []), column];
    // A new schema would close the list of completions.
    setSchema((last) => (JSON.stringify(last) === JSON.stringify(tables) ? last : tables));
  });
  return schema;
}
