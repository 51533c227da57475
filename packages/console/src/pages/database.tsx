import { useState } from 'preact/hooks';
import { quotedName } from '../../../../src/base/sql-names.ts';
import type { DatabaseUsage } from '../../../../src/protocol/database-usage.ts';
import { addressOf } from '../address.ts';
import { useAfterWrites } from '../after-writes.ts';
import type { Status } from '../api.ts';
import { Connect } from '../components/connect.tsx';
import { DatabaseActions } from '../components/database-actions.tsx';
import { managedPath } from '../components/database-dialogs.tsx';
import { DatabaseSettings } from '../components/database-settings.tsx';
import { Figure } from '../components/figure.tsx';
import { NoLeader } from '../components/no-leader.tsx';
import { Notice } from '../components/notice.tsx';
import { Table } from '../components/table.tsx';
import { bytes, clock, counted, number, time } from '../format.ts';
import { usePolledFromLeader } from '../live.ts';
import { runInternalSql, ScriptStopped, textOf } from '../sql.ts';

interface DatabasePageProps {
  readonly database: string;
  readonly status: Status;
}

interface TableInfo {
  readonly name: string;
  readonly kind: string;
  readonly sql: string;
  /**
   * If this is a shadow table (one in which a virtual table stores its data), the name of that
   * virtual table.
   */
  readonly owner: string | undefined;
}

/** The page for one database, with its tables, usage, settings and connection details. */
export function DatabasePage({ database, status }: DatabasePageProps) {
  const stats = usePolledFromLeader<DatabaseUsage>(`${managedPath(database)}/stats`, 2000, status);
  const { isMissing, problem, value: usage } = stats;
  const [showsUrls, setShowsUrls] = useState(false);
  const title = (
    <h1>
      <a href="#/databases">Databases</a> / {database}
    </h1>
  );
  if (isMissing) {
    return (
      <section class="panel">
        {title}
        <Notice tone="warn">This database {usage ? 'has been dropped' : 'does not exist'}.</Notice>
      </section>
    );
  }
  return (
    <>
      <section class="panel">
        <div class="heading">
          {title}
          <div class="buttons">
            <a class="button" href={addressOf('sql', database)}>
              SQL editor
            </a>
            {(usage?.access !== 'none' || usage.mayManage) && (
              <>
                <a
                  class="button"
                  href={`${managedPath(database)}/file`}
                  download={`${database}.db`}
                >
                  Download
                </a>
                <a
                  class="button"
                  href={`/db/${encodeURIComponent(database)}/dump`}
                  download={`${database}.sql`}
                >
                  Download as SQL
                </a>
              </>
            )}
            <button type="button" class="main" onClick={() => setShowsUrls(true)}>
              Connect…
            </button>
          </div>
        </div>
        <NoLeader status={status} />
        {problem && <Notice tone="bad">{problem}</Notice>}
        {usage && <Usage {...usage} />}
        {(usage ?? status.databases.includes(database)) && (
          <Tables database={database} status={status} />
        )}
      </section>
      {usage && <Meter totals={usage.totals} />}
      {usage && (
        <DatabaseSettings database={database} status={status} mayManage={usage.mayManage} />
      )}
      {usage?.mayManage && <DatabaseActions database={database} />}
      {showsUrls && (
        <Connect database={database} status={status} close={() => setShowsUrls(false)} />
      )}
    </>
  );
}

function Usage({
  lastWrite,
  maxSizeBytes,
  reads,
  sizeBytes,
  spentMs,
  usedBytes,
  writes,
}: DatabaseUsage) {
  return (
    <dl class="figures usage">
      <Figure name="Size" value={bytes(sizeBytes)} />
      <Figure name="In use" value={bytes(usedBytes)} />
      {maxSizeBytes && (
        <Figure
          name="Share of max-size"
          value={`${number((100 * usedBytes) / maxSizeBytes)} % of ${bytes(maxSizeBytes)}`}
        />
      )}
      <Figure name="Reads on the leader" value={number(reads)} />
      <Figure name="Writes" value={number(writes)} />
      <Figure name="Total time" value={time(spentMs)} />
      <Figure name="Last write" value={lastWrite === null ? '–' : clock(Date.parse(lastWrite))} />
    </dl>
  );
}

function Meter({ totals }: Pick<DatabaseUsage, 'totals'>) {
  return (
    <section class="panel">
      <h2>Metered usage</h2>
      {totals && (
        <dl class="figures meter">
          <Figure name="Statements" value={number(totals.statements)} />
          <Figure name="Rows returned" value={number(totals.rowsReturned)} />
          <Figure name="Rows changed" value={number(totals.rowsChanged)} />
          <Figure name="Execution time" value={time(totals.executionMs)} />
        </dl>
      )}
      <p class="quiet">
        {totals
          ? 'On all members since the database was created, up to a minute ago.'
          : 'Usage is metered once all members have been upgraded.'}
      </p>
    </section>
  );
}

/** Shows the list of tables immediately, and then fills in their row counts one at a time. */
function Tables({ database, status }: DatabasePageProps) {
  const [tables, setTables] = useState<readonly TableInfo[]>();
  const [problem, setProblem] = useState<string>();
  const [counts, setCounts] = useState<ReadonlyMap<string, string>>(new Map());
  useAfterWrites(database, status, async (signal) => {
    try {
      setTables(await readTables(database, signal));
      setProblem(undefined);
    } catch (error) {
      if (!signal.aborted) setProblem((error as Error).message);
      throw error;
    }
  });
  useAfterWrites(JSON.stringify(tables), status, async (signal) => {
    // Shadow tables are hidden in a collapsed section of the page, and views may be slow to count.
    // Neither should delay the counts of ordinary tables.
    const rank = ({ kind }: TableInfo): number => ['shadow', 'view'].indexOf(kind);
    for (const { name } of tables?.toSorted((a, b) => rank(a) - rank(b)) ?? []) {
      const count = await countOf(database, name, signal);
      setCounts((last) => new Map(last).set(name, count));
    }
  });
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
  return (
    <>
      {problem && <Notice tone="bad">{problem}</Notice>}
      {listed && (
        <Table
          label="Tables"
          rows={listed}
          keyOf={({ name }) => name}
          empty="This database has no tables. Create one in the SQL editor."
          columns={[
            { title: 'Name', cell: nameCell },
            { title: 'Rows', isNumber: true, cell: ({ name }) => counts.get(name) ?? '…' },
            { title: 'Kind', minor: true, cell: ({ kind }) => kind },
            {
              title: 'Definition',
              minor: true,
              cell: ({ sql }) => <code class="definition">{sql}</code>,
            },
          ]}
        />
      )}
    </>
  );
}

async function readTables(database: string, signal: AbortSignal): Promise<TableInfo[]> {
  const list = `SELECT s.name, l.type, s.sql
    FROM pragma_table_list AS l JOIN sqlite_schema AS s ON s.name = l.name AND s.type IN ('table', 'view')
    WHERE l.schema = 'main' AND s.name NOT LIKE 'sqlite!_%' ESCAPE '!' ORDER BY s.name`;
  const [result] = await runInternalSql(database, [list], signal);
  const rows = (result?.rows ?? []).map((row) => row.map(textOf));
  const virtualTables = rows.flatMap(([name = '', kind]) => (kind === 'virtual' ? [name] : []));
  return rows.map(([name = '', kind = '', sql = '']): TableInfo => {
    // SQLite names a shadow table after its virtual table, followed by an underscore and a suffix.
    const prefix = name.slice(0, name.lastIndexOf('_'));
    const owner = kind === 'shadow' ? virtualTables.find((one) => one === prefix) : undefined;
    return { name, kind, sql, owner };
  });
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
