import type { ComponentChildren } from 'preact';

/** One column of a table. */
export interface Column<Row> {
  readonly title: string;
  /** Numbers are at the right. */
  readonly isNumber?: boolean;
  /** Not shown on a phone. */
  readonly minor?: boolean;
  /** Buttons. On a phone they are below the other cells. */
  readonly isAction?: boolean;
  readonly cell: (row: Row) => ComponentChildren;
}

interface TableProps<Row> {
  /** For people who do not see the table. */
  readonly label: string;
  readonly columns: readonly Column<Row>[];
  readonly rows: readonly Row[];
  readonly keyOf: (row: Row) => string | number;
  /** Shown instead of a table without rows. */
  readonly empty: string;
}

/** A table that scrolls sideways by itself when it is too wide. */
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
              <th key={column.title} scope="col" class={classOf(column)}>
                {column.title}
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
