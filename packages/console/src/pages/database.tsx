import { useEffect, useState } from 'preact/hooks';
import { addressOf } from '../address.ts';
import type { Status } from '../api.ts';
import { Connect } from '../components/connect.tsx';
import { ImportDatabase, managedPath } from '../components/database-dialogs.tsx';
import { Notice } from '../components/notice.tsx';
import { Table } from '../components/table.tsx';
import { bytes, number } from '../format.ts';
import { quoted, runSql, ScriptStopped, textOf } from '../sql.ts';

interface DatabasePageProps {
  readonly database: string;
  readonly sizeBytes: number | undefined;
  readonly status: Status;
  readonly mayImport: boolean;
}

interface TableInfo {
  readonly name: string;
  readonly kind: string;
  readonly sql: string;
  readonly rows: string;
}

/** One database: its tables, its file, and how clients reach it. */
export function DatabasePage({ database, sizeBytes, status, mayImport }: DatabasePageProps) {
  const [tables, setTables] = useState<readonly TableInfo[]>();
  const [problem, setProblem] = useState<string>();
  const [isImporting, setImporting] = useState(false);
  const [showsUrls, setShowsUrls] = useState(false);
  useEffect(() => {
    if (isImporting) return undefined;
    const left = new AbortController();
    const show = (all: readonly TableInfo[]): void => {
      if (left.signal.aborted) return;
      setTables(all);
      setProblem(undefined);
    };
    readTables(database, left.signal, show).catch((error: Error) => {
      if (!left.signal.aborted) setProblem(error.message);
    });
    return () => left.abort();
  }, [database, isImporting]);
  return (
    <>
      <section class="panel">
        <div class="heading">
          <h1>
            <a href="#/databases">Databases</a> / {database}{' '}
            {sizeBytes !== undefined && <small>{bytes(sizeBytes)}</small>}
          </h1>
          <div class="buttons">
            <a class="button" href={addressOf('sql', database)}>
              SQL editor
            </a>
            <a class="button" href={`${managedPath(database)}/file`} download={`${database}.db`}>
              Download
            </a>
            <a
              class="button"
              href={`/db/${encodeURIComponent(database)}/dump`}
              download={`${database}.sql`}
            >
              Download as SQL
            </a>
            {mayImport && (
              <button type="button" onClick={() => setImporting(true)}>
                Import…
              </button>
            )}
            <button type="button" class="main" onClick={() => setShowsUrls(true)}>
              Connect…
            </button>
          </div>
        </div>
        {problem && <Notice tone="bad">{problem}</Notice>}
        {tables && (
          <Table
            label="Tables"
            rows={tables}
            keyOf={({ name }) => name}
            empty="This database has no tables. Create one in the SQL editor."
            columns={[
              {
                title: 'Name',
                cell: ({ name }) => (
                  <a class="long-name" href={addressOf('databases', database, name)}>
                    {name}
                  </a>
                ),
              },
              { title: 'Rows', isNumber: true, cell: ({ rows }) => rows },
              { title: 'Kind', minor: true, cell: ({ kind }) => kind },
              {
                title: 'Definition',
                minor: true,
                cell: ({ sql }) => <code class="definition">{sql}</code>,
              },
            ]}
          />
        )}
      </section>
      {showsUrls && (
        <Connect database={database} status={status} close={() => setShowsUrls(false)} />
      )}
      {isImporting && <ImportDatabase database={database} close={() => setImporting(false)} />}
    </>
  );
}

/** Lists the tables at once, and then counts their rows one after the other. */
async function readTables(
  database: string,
  signal: AbortSignal,
  show: (tables: readonly TableInfo[]) => void,
): Promise<void> {
  const list =
    "SELECT name, type, sql FROM sqlite_schema WHERE type IN ('table', 'view') AND name NOT LIKE 'sqlite!_%' ESCAPE '!' ORDER BY name";
  const [result] = await runSql(database, [list], signal);
  let tables = (result?.rows ?? []).map((row): TableInfo => {
    const [name = '', kind = '', sql = ''] = row.map(textOf);
    return { name, kind, sql, rows: '…' };
  });
  show(tables);
  for (const [at, table] of tables.entries()) {
    tables = tables.with(at, { ...table, rows: await countOf(database, table.name, signal) });
    show(tables);
  }
}

async function countOf(database: string, table: string, signal: AbortSignal): Promise<string> {
  try {
    const [counted] = await runSql(database, [`SELECT count(*) FROM ${quoted(table)}`], signal);
    return number(Number(counted?.rows[0]?.map(textOf)));
  } catch (error) {
    // A view can outlive its tables. Its own page tells the error.
    if (error instanceof ScriptStopped) return '–';
    throw error;
  }
}
