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
          { title: 'Functions', cell: ({ functions }) => <Names names={functions} /> },
          { title: 'Collations', cell: ({ collations }) => <Names names={collations} /> },
        ]}
      />
    </section>
  );
}

function Names({ names }: { readonly names: readonly string[] }) {
  return <span class="long-name">{names.join(', ') || 'none'}</span>;
}
