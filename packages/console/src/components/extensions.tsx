import type { Status } from '../api.ts';
import { Table } from './table.tsx';

/** Lists the modules that `--extension` has loaded, if there are any. */
export function Extensions({ status: { extensions = [] } }: { readonly status: Status }) {
  if (extensions.length === 0) return null;
  return (
    <section class="panel">
      <h2>Extensions</h2>
      <Table
        label="Extensions"
        rows={extensions}
        keyOf={({ digest, name }) => `${name} ${digest}`}
        empty=""
        columns={[
          { title: 'File', cell: ({ name }) => <span class="long-name">{name}</span> },
          { title: 'Hash', minor: true, cell: ({ digest }) => <code>{digest}</code> },
          {
            title: 'Definitions',
            cell: ({ collations, functions }) =>
              [
                ...functions.map((name) => `${name}()`),
                ...collations.map((name) => `COLLATE ${name}`),
              ].join(', ') || 'none',
          },
        ]}
      />
    </section>
  );
}
