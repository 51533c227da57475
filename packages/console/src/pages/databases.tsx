import { useEffect, useState } from 'preact/hooks';
import type { Database } from '../api.ts';
import { Notice } from '../components/notice.tsx';
import { Table } from '../components/table.tsx';
import { bytes, number, time } from '../format.ts';
import { usePolled } from '../live.ts';
import { quoted, runSql, textOf } from '../sql.ts';
import type { PageProps } from './page-props.ts';

/** More rows than this make the page slow, which is drawn again every two seconds. */
const MAX_ROWS = 200;

/** The databases with their size and use. With a name in the address: the tables of that database. */
export function Databases({ live: { status }, rest: [chosen] }: PageProps) {
  const { problem, value = [] } = usePolled<Database[]>('/api/databases', 2000);
  const leads = status.state === 'leader';
  const [filter, setFilter] = useState('');
  if (chosen)
    return (
      <Tables database={chosen} sizeBytes={value.find(({ name }) => name === chosen)?.sizeBytes} />
    );
  const found = value.filter(({ name }) => name.toLowerCase().includes(filter.toLowerCase()));
  return (
    <section class="panel">
      <h1>Databases</h1>
      {problem && <Notice tone="bad">{problem}</Notice>}
      {(value.length > MAX_ROWS || filter !== '') && (
        <p>
          <input
            type="search"
            aria-label="Part of a name"
            placeholder="Part of a name"
            value={filter}
            onInput={({ currentTarget }) => setFilter(currentTarget.value)}
          />{' '}
          {found.length > MAX_ROWS && `The ${MAX_ROWS} largest of ${number(found.length)}`}
        </p>
      )}
      <Table
        label="Databases"
        rows={found.sort((a, b) => b.sizeBytes - a.sizeBytes).slice(0, MAX_ROWS)}
        keyOf={({ name }) => name}
        empty={
          value.length > 0
            ? 'No name has this part.'
            : 'There are none yet. The first write creates a database.'
        }
        columns={[
          {
            title: 'Name',
            cell: ({ name }) => <a href={`#/databases/${encodeURIComponent(name)}`}>{name}</a>,
          },
          { title: 'Size', isNumber: true, cell: ({ sizeBytes }) => bytes(sizeBytes) },
          {
            title: leads ? 'Reads' : 'Reads here',
            isNumber: true,
            cell: ({ reads }) => number(reads),
          },
          ...(leads ? [writesColumn] : []),
          {
            title: 'Time in all',
            isNumber: true,
            minor: true,
            cell: ({ spentMs }) => time(spentMs),
          },
        ]}
      />
      {leads ? (
        <p class="quiet">Reads, writes and time are counted since this server has started.</p>
      ) : (
        <p class="quiet">
          Reads and time are those of this server since it has started. Only the leader counts
          writes.{' '}
          {status.leader && <a href={`//${status.leader.address}/#/databases`}>See them there</a>}
        </p>
      )}
    </section>
  );
}

const writesColumn = {
  title: 'Writes',
  isNumber: true,
  cell: ({ writes }: Database) => number(writes),
};

interface TableInfo {
  readonly name: string;
  readonly kind: string;
  readonly sql: string;
  /** Undefined: not counted yet. */
  readonly rows?: string;
}

function Tables({ database, sizeBytes }: { database: string; sizeBytes: number | undefined }) {
  const [tables, setTables] = useState<readonly TableInfo[]>();
  const [problem, setProblem] = useState<string>();
  useEffect(() => {
    const left = new AbortController();
    const show = (all: readonly TableInfo[]): void => {
      if (!left.signal.aborted) setTables(all);
    };
    readTables(database, left.signal, show).catch((error: Error) => {
      if (!left.signal.aborted) setProblem(error.message);
    });
    return () => left.abort();
  }, [database]);
  return (
    <section class="panel">
      <h1>
        <a href="#/databases">Databases</a> / {database}
      </h1>
      <p>
        {sizeBytes !== undefined && `${bytes(sizeBytes)}. `}
        <a href={`#/sql/${encodeURIComponent(database)}`}>Open the SQL editor</a>
      </p>
      {problem && <Notice tone="bad">{problem}</Notice>}
      {tables && (
        <Table
          label="Tables"
          rows={tables}
          keyOf={({ name }) => name}
          empty="This database has no tables."
          columns={[
            {
              title: 'Name',
              cell: ({ name }) => (
                <a href={`#/sql/${encodeURIComponent(database)}/${encodeURIComponent(name)}`}>
                  {name}
                </a>
              ),
            },
            {
              title: 'Rows',
              isNumber: true,
              cell: ({ rows }) => (rows === undefined ? '…' : number(Number(rows))),
            },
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
    return { name, kind, sql };
  });
  show(tables);
  for (const { name } of tables) {
    const [counted] = await runSql(database, [`SELECT count(*) FROM ${quoted(name)}`], signal);
    const rows = counted?.rows[0]?.[0];
    tables = tables.map((table) =>
      table.name === name && rows !== undefined ? { ...table, rows: textOf(rows) } : table,
    );
    show(tables);
  }
}
