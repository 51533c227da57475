import { useEffect, useState } from 'preact/hooks';
import { quotedName } from '../../../../src/base/sql-names.ts';
import { addressOf } from '../address.ts';
import type { Status } from '../api.ts';
import { Connect } from '../components/connect.tsx';
import { ImportDatabase, managedPath } from '../components/database-dialogs.tsx';
import { Notice } from '../components/notice.tsx';
import { Table } from '../components/table.tsx';
import { bytes, counted, number } from '../format.ts';
import { runInternalSql, ScriptStopped, textOf } from '../sql.ts';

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
  /**
   * If this is a shadow table (one in which a virtual table stores its data), the name of that
   * virtual table.
   */
  readonly owner: string | undefined;
}

/** The page for one database, with its tables, downloads and connection details. */
export function DatabasePage({ database, sizeBytes, status, mayImport }: DatabasePageProps) {
  const [tables, setTables] = useState<readonly TableInfo[]>();
  const [problem, setProblem] = useState<string>();
  const [isImporting, setImporting] = useState(false);
  const [showsUrls, setShowsUrls] = useState(false);
  const [unfolded, setUnfolded] = useState<readonly string[]>([]);
  const shadowsOf = (name: string): TableInfo[] =>
    tables?.filter(({ owner }) => owner === name) ?? [];
  const listed = tables
    ?.filter(({ owner }) => owner === undefined)
    .flatMap((table) => [table, ...(unfolded.includes(table.name) ? shadowsOf(table.name) : [])]);
  const nameCell = ({ kind, name, owner }: TableInfo) => {
    const shadows = kind === 'virtual' ? shadowsOf(name).length : 0;
    const isUnfolded = unfolded.includes(name);
    const toggle = (): void =>
      setUnfolded(isUnfolded ? unfolded.filter((one) => one !== name) : [...unfolded, name]);
    return (
      <>
        <a
          class={`long-name ${owner === undefined ? '' : 'shadow-table'}`}
          href={addressOf('databases', database, name)}
        >
          {name}
        </a>
        {shadows > 0 && (
          <button type="button" class="plain fold" aria-expanded={isUnfolded} onClick={toggle}>
            {counted(shadows, 'shadow table')}
          </button>
        )}
      </>
    );
  };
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
        {listed && (
          <Table
            label="Tables"
            rows={listed}
            keyOf={({ name }) => name}
            empty="This database has no tables. Create one in the SQL editor."
            columns={[
              { title: 'Name', cell: nameCell },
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

/** Shows the list of tables immediately, and then fills in their row counts one at a time. */
async function readTables(
  database: string,
  signal: AbortSignal,
  show: (tables: readonly TableInfo[]) => void,
): Promise<void> {
  const list = `SELECT s.name, l.type, s.sql
    FROM pragma_table_list AS l JOIN sqlite_schema AS s ON s.name = l.name AND s.type IN ('table', 'view')
    WHERE l.schema = 'main' AND s.name NOT LIKE 'sqlite!_%' ESCAPE '!' ORDER BY s.name`;
  const [result] = await runInternalSql(database, [list], signal);
  const rows = (result?.rows ?? []).map((row) => row.map(textOf));
  const virtualTables = rows.flatMap(([name = '', kind]) => (kind === 'virtual' ? [name] : []));
  let tables = rows.map(([name = '', kind = '', sql = '']): TableInfo => {
    // SQLite names a shadow table after its virtual table, followed by an underscore and a suffix.
    const prefix = name.slice(0, name.lastIndexOf('_'));
    const owner = kind === 'shadow' ? virtualTables.find((one) => one === prefix) : undefined;
    return { name, kind, sql, rows: '…', owner };
  });
  show(tables);
  // Count the rows of ordinary tables first. Shadow tables, which store the data of virtual tables,
  // are hidden in a collapsed section of the page, and views may be slow to count. Neither should
  // delay the counts of ordinary tables.
  const rank = ({ kind }: TableInfo): number => ['shadow', 'view'].indexOf(kind);
  for (const [at, table] of [...tables.entries()].sort(([, a], [, b]) => rank(a) - rank(b))) {
    tables = tables.with(at, { ...table, rows: await countOf(database, table.name, signal) });
    show(tables);
  }
}

async function countOf(database: string, table: string, signal: AbortSignal): Promise<string> {
  try {
    const [result] = await runInternalSql(
      database,
      [`SELECT count(*) FROM ${quotedName(table)}`],
      signal,
    );
    return number(Number(result?.rows[0]?.map(textOf)));
  } catch (error) {
    // Counting the rows of a view fails if its tables have been dropped. Show a dash here; the
    // error appears on the view's own page.
    if (error instanceof ScriptStopped) return '–';
    throw error;
  }
}
