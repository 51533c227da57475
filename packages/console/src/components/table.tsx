import type { ComponentChildren } from 'preact';

/** The definition of a table column. */
export interface Column<Row> {
  readonly title: string;
  /** Whether the column holds numbers, which are right-aligned. */
  readonly isNumber?: boolean;
  /** Whether to hide the column on phones. */
  readonly minor?: boolean;
  /** Whether the column holds buttons, which phones show below the other cells. */
  readonly isAction?: boolean;
  /** Set if a click on the title sorts the rows by this column, by default largest first. */
  readonly sorting?: {
    readonly isActive: boolean;
    readonly ascends?: boolean;
    readonly activate: () => void;
  };
  readonly cell: (row: Row) => ComponentChildren;
}

interface TableProps<Row> {
  /** The accessible name, for screen readers. */
  readonly label: string;
  readonly columns: readonly Column<Row>[];
  readonly rows: readonly Row[];
  readonly keyOf: (row: Row) => string | number;
  /** The message to show if there are no rows. */
  readonly empty: string;
}

/** A table that scrolls horizontally if it is too wide for the page. */
export function Table<Row>({ columns, empty, keyOf, label, rows }: TableProps<Row>) {
  if (rows.length === 0) return <p class="quiet">{empty}</p>;
  const classOf = ({ isAction, isNumber, minor }: Column<Row>): string =>
    `${isNumber ? 'number' : ''} ${minor ? 'minor' : ''} ${isAction ? 'action' : ''}`;
  return (
    <section class="scroll" aria-label={label}>
      <table>
        <thead>
          <tr>
            {columns.map((column) => (
              <th
                key={column.title}
                scope="col"
                class={classOf(column)}
                aria-sort={orderOf(column)}
              >
                {column.sorting ? (
                  <button type="button" class="plain" onClick={column.sorting.activate}>
                    {column.title}
                    {column.sorting.isActive && (
                      <span aria-hidden="true">{column.sorting.ascends ? ' ↑' : ' ↓'}</span>
                    )}
                  </button>
                ) : (
                  column.title
                )}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row) => (
            <tr key={keyOf(row)}>
              {columns.map((column) => (
                <td key={column.title} class={classOf(column)}>
                  {column.cell(row)}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </section>
  );
}

function orderOf<Row>({ sorting }: Column<Row>): 'ascending' | 'descending' | undefined {
  if (!sorting?.isActive) return undefined;
  return sorting.ascends ? 'ascending' : 'descending';
}
