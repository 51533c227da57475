import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { quotedName } from '../../../../src/base/sql-names.ts';
import { addressOf } from '../address.ts';
import { useAfterWrites } from '../after-writes.ts';
import type { Status } from '../api.ts';
import { Confirm } from '../components/confirm.tsx';
import { Editor, type EditorHandle } from '../components/editor.tsx';
import { Notice } from '../components/notice.tsx';
import { draftOf, saveDraft } from '../script/drafts.ts';
import { Results } from '../script/results.tsx';
import { type Script, ScriptRun } from '../script/script-run.ts';
import type { Schema } from '../script/sqlite-language.ts';
import { runInternalSql, textOf } from '../sql.ts';
import { typedIn } from '../typed-in.ts';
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
    const form = new FormData(event.currentTarget as HTMLFormElement);
    location.hash = addressOf('sql', typedIn(form, 'name'));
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
  const [kept] = useState(() => draftOf(draft));
  const editor = useRef<EditorHandle>(null);
  const [hasSelection, setHasSelection] = useState(false);
  const [isStored, setStored] = useState(true);
  const [warning, setWarning] = useState<{ reason: string; script: Script }>();
  const [, setRevision] = useState(0);
  const rerender = (): void => setRevision((last) => last + 1);
  const schema = useSchema(database, status);
  const current = runs.get(draft);
  const isRunning = current !== undefined && current.outcome === undefined;
  useEffect(() => void current?.finished.then(rerender), [current]);
  const start = (script: Script): void => {
    runs.set(draft, new ScriptRun(database, script));
    rerender();
  };
  const run = (prefix = ''): void => {
    const last = runs.get(draft);
    if (editor.current === null || (last !== undefined && last.outcome === undefined)) return;
    const script = { ...editor.current.chosen(), prefix };
    const reason = last?.repeatWarningFor(script);
    if (reason === undefined) start(script);
    else setWarning({ reason, script });
  };
  // A table's query runs when the page opens, unless the user has edited it.
  useEffect(() => {
    if (table && !kept) run();
  }, []);
  // The page renders again every second, which must not repeat the work for thousands of cells.
  const results = useMemo(
    () =>
      current?.outcome && (
        <Results
          key={current}
          outcome={current.outcome}
          tookMs={current.tookMs}
          database={database}
        />
      ),
    [current?.outcome],
  );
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
            <option key={name} value={name}>
              {name}
            </option>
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
      <Editor
        handle={editor}
        text={kept || (table ? `SELECT * FROM ${quotedName(table)} LIMIT 100` : '')}
        schema={schema}
        changed={(text) => setStored(saveDraft(draft, text))}
        selected={setHasSelection}
        run={run}
      />
      <p class="quiet hint">
        Ctrl+Enter runs the script or the selection. Tab accepts a completion, and Ctrl+Space shows
        them. To leave the editor, press Escape and then Tab.
      </p>
      {!isStored && (
        <Notice tone="warn">
          The browser cannot store this text, so a reload will discard it.
        </Notice>
      )}
      <div aria-live="polite">
        {isRunning && (
          <p class="buttons">
            Running… It continues if you open another page of the console.
            <button type="button" onClick={() => current.stop()}>
              Stop
            </button>
          </p>
        )}
        {results}
      </div>
      {warning && (
        <Confirm
          title="Run this script again?"
          text={warning.reason}
          action="Run again"
          run={async () => start(warning.script)}
          close={() => setWarning(undefined)}
        />
      )}
    </section>
  );
}

/** Returns a database's tables with their columns, or none while they cannot be read. */
function useSchema(database: string, status: Status): Schema {
  const [schema, setSchema] = useState<Schema>({});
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
