import type { Status } from '../api.ts';
import { Table } from './table.tsx';

/** Lists the holders and standbys of `dqlited run --exclusive`, if there are any. */
export function Leases({ status: { leases = [] } }: { readonly status: Status }) {
  if (leases.length === 0) return null;
  return (
    <section class="panel">
      <h2>Leases</h2>
      <Table
        label="Leases"
        rows={leases}
        keyOf={({ database }) => database}
        empty=""
        columns={[
          { title: 'Database', cell: ({ database }) => <span class="long-name">{database}</span> },
          { title: 'Holder', cell: ({ holder }) => holder?.name ?? 'none' },
          { title: 'State', cell: ({ holder }) => holder?.state },
          {
            title: 'Standbys',
            cell: ({ standbys }) =>
              standbys.length === 0 ? 'none' : standbys.map((name) => <div key={name}>{name}</div>),
          },
        ]}
      />
      <p class="quiet">
        Only the holder's machine can write to a leased database. To hand it over to a standby, run{' '}
        <code>dqlited database release NAME</code>.
      </p>
    </section>
  );
}
