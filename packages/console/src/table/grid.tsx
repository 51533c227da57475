import { ValueText } from './cell.tsx';
import type { Row, Shown } from './live-rows.ts';
import type { View } from './view.ts';

interface GridProps {
  readonly shown: Shown;
  /** The label of the button that opens a row. */
  readonly action: string;
  readonly sortBy: (sort: View['sort']) => void;
  /** @param column the index of the column that was clicked */
  readonly open: (row: Row, column?: number) => void;
}

/** Shows one page of rows. A cell flashes when its value changes. */
export function Grid({ shown: { table, view, rows }, action, sortBy, open }: GridProps) {
  const { sort, page, pageSize } = view;
  const nextSort = (column: string): View['sort'] => {
    if (sort?.column !== column) return { column, falls: false };
    return sort.falls ? undefined : { column, falls: true };
  };
  const direction = sort?.falls ? 'descending' : 'ascending';
  const alignments = table.columns.map((_, at) => {
    const type = rows.find(({ values }) => values[at]?.type !== 'null')?.values[at]?.type;
    return type === 'integer' || type === 'real' ? 'number' : '';
  });
  return (
    <table>
      <thead>
        <tr>
          <td class="opener" />
          {table.columns.map(({ name, type, isKey }, at) => (
            <th
              key={name}
              scope="col"
              class={alignments[at]}
              aria-sort={sort?.column === name ? direction : undefined}
            >
              <button
                type="button"
                class="plain"
                title={name}
                onClick={() => sortBy(nextSort(name))}
              >
                <span class="name">{name}</span>
                <small>{[type, isKey && 'key'].filter(Boolean).join(' · ') || '\u00a0'}</small>
              </button>
            </th>
          ))}
          <td class="filler" />
        </tr>
      </thead>
      <tbody>
        {rows.map((row, index) => (
          <tr key={row.identity}>
            <td class="opener">
              <button
                type="button"
                class="plain"
                aria-label={`${action} row ${page * pageSize + index + 1}`}
                onClick={() => open(row)}
              >
                {action}
              </button>
            </td>
            {row.values.map((value, at) => (
              // The key includes the number of times that the cell's value has changed. A new key
              // recreates the element, which restarts its flash animation.
              <td
                key={`${at} ${row.changes[at]}`}
                class={`cell ${alignments[at]} ${row.changes[at] ? 'changed' : ''}`}
                onDblClick={() => open(row, at)}
              >
                <ValueText value={value} />
              </td>
            ))}
            <td class="filler" />
          </tr>
        ))}
      </tbody>
    </table>
  );
}
