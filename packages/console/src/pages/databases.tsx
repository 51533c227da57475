import { useState } from 'preact/hooks';
import { addressOf } from '../address.ts';
import type { Database } from '../api.ts';
import { CreateDatabase, ImportDatabase } from '../components/database-dialogs.tsx';
import { Leases } from '../components/leases.tsx';
import { Notice } from '../components/notice.tsx';
import { Table } from '../components/table.tsx';
import { bytes, number, time } from '../format.ts';
import { usePolled } from '../live.ts';
import { DatabasePage } from './database.tsx';
import type { PageProps } from './page-props.ts';
import { TablePage } from './table.tsx';

/**
 * The maximum number of databases listed. The page rerenders every two seconds, so more rows would
 * make it slow.
 */
const maxRows = 200;

/**
 * Lists the databases with their size and activity. If the route names a database or a table, shows
 * that instead.
 */
export function Databases({ live, viewer, rest: [chosen, table], parameters }: PageProps) {
  const { status } = live;
  const { problem, value = [] } = usePolled<Database[]>('/api/databases', 2000);
  const leads = status.state === 'leader';
  const [filter, setFilter] = useState('');
  const [dialog, setDialog] = useState<'create' | 'import'>();
  const close = (): void => setDialog(undefined);
  const listed = value.find(({ name }) => name === chosen);
  if (chosen && table) {
    const key = addressOf(chosen, table);
    return (
      <TablePage
        key={key}
        live={live}
        database={chosen}
        table={table}
        parameters={parameters}
        mayWrite={listed?.mayWrite}
      />
    );
  }
  if (chosen) {
    return (
      <DatabasePage
        key={chosen}
        database={chosen}
        sizeBytes={listed?.sizeBytes}
        status={status}
        mayImport={viewer.mayChange}
      />
    );
  }
  const found = value.filter(({ name }) => name.toLowerCase().includes(filter.toLowerCase()));
  return (
    <>
      <section class="panel">
        <div class="heading">
          <h1>Databases</h1>
          {viewer.mayChange && (
            <div class="buttons">
              <button type="button" onClick={() => setDialog('import')}>
                Import…
              </button>
              <button type="button" class="main" onClick={() => setDialog('create')}>
                New database
              </button>
            </div>
          )}
        </div>
        {dialog === 'create' && <CreateDatabase close={close} />}
        {dialog === 'import' && <ImportDatabase close={close} />}
        {problem && <Notice tone="bad">{problem}</Notice>}
        {(value.length > maxRows || filter !== '') && (
          <p>
            <input
              type="search"
              aria-label="Filter by name"
              placeholder="Filter by name"
              value={filter}
              onInput={({ currentTarget }) => setFilter(currentTarget.value)}
            />{' '}
            {found.length > maxRows && `Showing the ${maxRows} largest of ${number(found.length)}`}
          </p>
        )}
        <Table
          label="Databases"
          rows={found.sort((a, b) => b.sizeBytes - a.sizeBytes).slice(0, maxRows)}
          keyOf={({ name }) => name}
          empty={
            value.length > 0
              ? 'No databases match this filter.'
              : 'No databases yet. A database is created by its first write.'
          }
          columns={[
            {
              title: 'Name',
              cell: ({ name }) => (
                <a class="long-name" href={addressOf('databases', name)}>
                  {name}
                </a>
              ),
            },
            { title: 'Size', isNumber: true, cell: ({ sizeBytes }) => bytes(sizeBytes) },
            {
              title: leads ? 'Reads' : 'Local reads',
              isNumber: true,
              cell: ({ reads }) => number(reads),
            },
            ...(leads ? [writesColumn] : []),
            {
              title: 'Total time',
              isNumber: true,
              minor: true,
              cell: ({ spentMs }) => time(spentMs),
            },
          ]}
        />
        {leads ? (
          <p class="quiet">Reads, writes and time are totals since this server started.</p>
        ) : (
          <p class="quiet">
            Reads and time are totals for this server since it started. Only the leader counts
            writes.{' '}
            {status.leader && (
              <a href={`//${status.leader.address}/#/databases`}>View them on the leader</a>
            )}
          </p>
        )}
      </section>
      <Leases status={status} />
    </>
  );
}

const writesColumn = {
  title: 'Writes',
  isNumber: true,
  cell: ({ writes }: Database) => number(writes),
};
