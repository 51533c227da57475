import type { SQLNamespace } from '@codemirror/lang-sql';
import { useEffect, useRef, useState } from 'preact/hooks';
import { firstKeyword } from '../../../../src/base/sql-kinds.ts';
import { quotedName } from '../../../../src/base/sql-names.ts';
import { statementSpans } from '../../../../src/base/sql-statements.ts';
import { addressOf } from '../address.ts';
import { Editor } from '../components/editor.tsx';
import { Notice } from '../components/notice.tsx';
import { ResultTable } from '../components/result-table.tsx';
import { time } from '../format.ts';
import { type Result, runInternalSql, runSql, ScriptStopped, textOf } from '../sql.ts';
import type { PageProps } from './page-props.ts';

interface Statement {
  readonly sql: string;
  readonly line: number;
}

interface Outcome {
  readonly results: readonly Result[];
  readonly problem?: string;
  readonly tookMs: number;
}

/** The localStorage key that preserves the editor's text between visits. */
const textKey = (database: string): string => `sql of ${database}`;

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
  return (
    <Workbench
      key={`${database}/${table}`}
      database={database}
      databases={status.databases}
      table={table}
    />
  );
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
  readonly database: string;
  readonly databases: readonly string[];
  readonly table: string | undefined;
}

function Workbench({ database, databases, table }: WorkbenchProps) {
  const kept = localStorage.getItem(textKey(database)) ?? '';
  const [text, setText] = useState(table ? `SELECT * FROM ${quotedName(table)} LIMIT 100` : kept);
  const [outcome, setOutcome] = useState<Outcome>();
  const running = useRef<AbortController | undefined>(undefined);
  const [isRunning, setRunning] = useState(false);
  const [schema, readAgain] = useSchema(database);
  const run = async (script: string, prefix = ''): Promise<void> => {
    if (running.current !== undefined) return;
    const statements = Array.from(statementSpans(script), ({ end, line, start }) => ({
      sql: prefix + script.slice(start, end),
      line,
    }));
    running.current = new AbortController();
    setRunning(true);
    setOutcome(await outcomeOf(database, statements, running.current.signal));
    running.current = undefined;
    setRunning(false);
    if (statements.some(({ sql }) => ['CREATE', 'ALTER', 'DROP'].includes(firstKeyword(sql))))
      readAgain();
  };
  // If the route names a table, run its query once when the page opens.
  useEffect(() => {
    if (table) void run(text);
    return () => running.current?.abort();
  }, []);
  const changed = (next: string): void => {
    setText(next);
    localStorage.setItem(textKey(database), next);
  };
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
        {isRunning ? (
          <button type="button" onClick={() => running.current?.abort()}>
            Stop
          </button>
        ) : (
          <button type="button" class="main" title="Ctrl+Enter" onClick={() => run(text)}>
            Run
          </button>
        )}
        <button type="button" disabled={isRunning} onClick={() => run(text, 'EXPLAIN QUERY PLAN ')}>
          Explain
        </button>
      </div>
      <Editor text={text} schema={schema} changed={changed} run={run} />
      <p class="quiet hint">
        Ctrl+Enter runs the script or the selection. Ctrl+Space shows completions. To leave the
        editor, press Escape and then Tab.
      </p>
      {outcome && <Results outcome={outcome} database={database} />}
    </section>
  );
}

function Results({ database, outcome }: { outcome: Outcome; database: string }) {
  return (
    <div aria-live="polite">
      {outcome.problem && <Notice tone="bad">{outcome.problem}</Notice>}
      {outcome.results.map((result, i) => (
        <ResultTable key={`result ${i}`} result={result} name={database} />
      ))}
      <p class="quiet">{time(outcome.tookMs)}</p>
    </div>
  );
}

async function outcomeOf(
  database: string,
  statements: readonly Statement[],
  signal: AbortSignal,
): Promise<Outcome> {
  const began = performance.now();
  try {
    const results = await runSql(
      database,
      statements.map(({ sql }) => sql),
      signal,
    );
    return { results, tookMs: performance.now() - began };
  } catch (error) {
    const problem = signal.aborted
      ? 'Stopped. Statements that had already committed remain in effect.'
      : problemOf(error as Error, statements);
    return { results: [], problem, tookMs: performance.now() - began };
  }
}

/** Describes where a script failed, and what happened to its other statements. */
function problemOf(error: Error, statements: readonly Statement[]): string {
  if (!(error instanceof ScriptStopped)) return error.message;
  const { failed, message, wasOpen } = error;
  if (failed === undefined) return `${message}, so the open transaction was rolled back.`;
  if (statements.length === 1) return message;
  const location = `Statement ${failed + 1} of ${statements.length}, line ${statements[failed]?.line}`;
  const rolledBack = wasOpen ? ', and its open transaction was rolled back' : '';
  return `${location}: ${message}. The script stopped there${rolledBack}.`;
}

/** Returns a database's tables with their columns, and a function that reloads them. */
function useSchema(database: string): [SQLNamespace, () => void] {
  const [schema, setSchema] = useState<SQLNamespace>({});
  const read = (): void => {
    const columns =
      "SELECT s.name, c.name FROM sqlite_schema s JOIN pragma_table_info(s.name) c WHERE s.type IN ('table', 'view')";
    runInternalSql(database, [columns]).then(
      ([result]) => {
        const tables: Record<string, string[]> = {};
        for (const [table, column] of result?.rows ?? []) {
          if (table === undefined || column === undefined) continue;
          const name = textOf(table);
          tables[name] = [...(tables[name] ?? []), textOf(column)];
        }
        setSchema(tables);
      },
      // Ignore a failure to load the schema. The editor can still autocomplete SQL keywords.
      () => {},
    );
  };
  useEffect(read, [database]);
  return [schema, read];
}
